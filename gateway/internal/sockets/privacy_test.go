//go:build full || acceptance

package sockets

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/gateway"
)

func TestAPushToNoCallersReachesNobody(t *testing.T) {
	onNode(t, setup{}, func(_ *testing.T, s *server) {
		ann := s.join("/a/chat?as=ann")
		ann.send(`{"id":1,"call":"whisper","arg":""}`)
		ann.want("result")
	})
}

// stream records the lines of an event stream that have data, and then "end".
func (s *server) stream(path string) *client {
	c := &client{t: s.t}
	r := must(http.NewRequestWithContext(s.t.Context(), http.MethodGet, "http://api"+path, nil))
	r.Header.Set("Accept", "text/event-stream")
	transport := &http.Transport{DialContext: func(context.Context, string, string) (net.Conn, error) { return s.dial(s.t.Context()), nil }}
	response := must(transport.RoundTrip(r))
	go func() {
		defer response.Body.Close()
		for lines := bufio.NewScanner(response.Body); lines.Scan(); {
			if strings.HasPrefix(lines.Text(), "data") {
				fmt.Fprint(&c.frames, lines.Text())
			}
		}
		fmt.Fprint(&c.frames, "end")
	}()
	c.want("data")
	return c
}

func TestAChangeOfTeamEndsSocketsAndStreams(t *testing.T) {
	var team atomic.Value
	team.Store("a")
	authenticate := func(_ *http.Request, call gateway.Call) (player, error) {
		equal(t, "the ID that authorization sees", call.ID, "")
		return player{"ann", team.Load().(string)}, nil
	}
	own := gateway.IDFrom(func(r *http.Request, _ entity.None) string {
		p, _ := entity.Caller[player](r.Context())
		return p.Role
	})
	change := func(s *server) {
		gateway.Socket(s.API, "/team", s.rooms, []entity.Operation[room]{stored.say, stored.said}, own, gateway.Reauthorize())
		gateway.Get(s.API, "/state", s.rooms, stored.state, own, gateway.Reauthorize())
	}
	onNode(t, setup{game: stored, authenticate: authenticate, change: change}, func(t *testing.T, s *server) {
		idle, busy, stream := s.join("/team"), s.join("/team"), s.stream("/state")
		time.Sleep(2 * time.Minute)
		team.Store("b")
		busy.send(`{"id":1,"call":"say","arg":"hi"}`)
		busy.want(`{"id":1,"problem"`, "other-id", "closed 4403")
		idle.has()
		time.Sleep(time.Minute)
		idle.has("other-id", "closed 4403")
		frames := stream.take()
		match(t, frames[max(len(frames)-2, 0):], "other-id", "end")
		equal(t, "lines", s.room().X, 0)
	})
}

func TestAStreamIsAuthorizedAgainIfItsRouteAsks(t *testing.T) {
	outcomes := map[string][]string{
		"expires": {`"status":401`, "end"}, "reassigned": {"another caller", "end"}, "revoked": {`"status":403`, "end"},
		"demoted": {"end"}, "outage": nil, "hangs": nil,
	}
	change := func(s *server) {
		gateway.Get(s.API, "/{id}/renewed", s.rooms, stored.state, gateway.Reauthorize())
		gateway.Get(s.API, "/{id}/once", s.rooms, stored.state, gateway.AuthorizeOnce())
	}
	onNode(t, setup{game: stored, authenticate: changing, change: change}, func(_ *testing.T, s *server) {
		once, streams := s.stream("/a/once?token=expires"), map[string]*client{}
		for token := range outcomes {
			streams[token] = s.stream("/a/renewed?token=" + token)
		}
		time.Sleep(200 * time.Second)
		once.has()
		for token, frames := range outcomes {
			streams[token].has(frames...)
		}
	})
}

func TestASocketToAMissingEntityGets4404(t *testing.T) {
	for _, g := range []*game{declare(entity.Stored[room]("room")), guarded(entity.Stored[room]("room"))} {
		g.write.Creates()
		change := func(s *server) {
			gateway.Socket(s.API, "/{id}/pushes", s.rooms, []entity.Operation[room]{g.said}, gateway.Reauthorize())
		}
		onNode(t, setup{game: g, change: change}, func(t *testing.T, s *server) {
			for range 2 { // missing, and then erased
				early := s.connect("/a/pushes")
				time.Sleep(3 * time.Second)
				early.has("not-found", "closed 4404")
				must(g.write(t.Context(), s.rooms, "a", "created"))
				s.join("/a/pushes")
				s.say("delete")
			}
			creator := s.connect("/a/chat")
			if g.admits {
				creator.want("not-found", "closed 4404")
				return
			}
			creator.send(`{"id":1,"call":"write","arg":"x"}`)
			creator.want(reset, `"result":1`)
		})
	}
}

func TestAWatchedViewNeverUsesTheCache(t *testing.T) {
	g := stored
	change := func(s *server) {
		gateway.Socket(s.API, "/{id}/cached", s.rooms.WithMaxAge(time.Hour), []entity.Operation[room]{g.board}, gateway.Reauthorize())
	}
	onCluster(t, 2, setup{game: g, change: change}, func(_ *testing.T, c *cluster) {
		c.App(1).say("hi")
		first := c.App(0).join("/a/cached", boardAt(1))
		first.send(`{"id":1,"call":"board"}`)
		first.want(`"result":1`)
		c.App(1).say("delete")
		settle()
		c.App(0).join("/a/cached", boardAt(0))
	})
}

func TestOneCallersSocketsAndCallsAreLimited(t *testing.T) {
	change := func(s *server) {
		gateway.Socket(s.API, "/{id}/limited", s.rooms, []entity.Operation[room]{inMemory.say}, gateway.SocketsPerCaller(2), gateway.CallRate(3, 3*time.Second), gateway.Reauthorize())
	}
	onNode(t, setup{change: change}, func(t *testing.T, s *server) {
		const call, refused = `{"id":1,"call":"say","arg":"hi"}`, `"status":429`
		first, second := s.join("/a/limited?as=ann"), s.join("/b/limited?as=ann")
		for range 3 {
			s.connect("/a/limited?as=ann").want(refused, "closed 4429")
			s.join("/a/limited")
		}
		second.pipe.Close()
		bob := s.join("/a/limited?as=bob")
		s.join("/a/limited?as=ann")

		first.send(call, "nonsense", call, call, call)
		first.want("result", "invalid", "result", refused, refused)
		bob.send(call)
		bob.want(`"result":3`)
		time.Sleep(time.Second)
		first.send(call, call)
		first.want(`"result":4`, refused)
		equal(t, "counted", s.Stats().Refused["too-many"], 6)
	})
}
