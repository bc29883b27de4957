//go:build full || acceptance

package sockets

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/troupe-go/troupe/internal/entities/entityhook"
)

func TestTheSocketsOfAKilledNodeLeaveTheList(t *testing.T) {
	onCluster(t, 3, setup{firstHost: 2}, func(_ *testing.T, c *cluster) {
		ann, bob := c.App(0).join("/a/chat?as=ann"), c.App(1).join("/a/chat?as=bob")
		c.Kill(1)
		time.Sleep(6 * time.Second) // The eviction takes up to 4 s.
		c.App(0).wantLists("ann", "ann bob", "ann")
		ann.want()
		bob.want("closed 1012") // its HTTP server has outlived the node
	})
}

func TestASilentSocketLeavesTheListWithin30Seconds(t *testing.T) {
	onNode(t, setup{}, func(t *testing.T, s *server) {
		ann := s.join("/a/chat?as=ann")
		s.join("/a/chat?as=bob").pipe.pause.Store(int64(time.Hour))
		s.join("/a/chat?as=bob")
		time.Sleep(29800 * time.Millisecond)
		s.wantLists("ann", "ann bob", "ann bob bob", "ann bob")
		equal(t, "silent", s.Stats().Refused["silent"], 1)
		time.Sleep(time.Minute)
		match(t, ann.frames.take(), "{}", "{}", "{}", "{}", "{}", "{}")
	})
}

func TestSocketsOutliveTheCrashOfTheirEntity(t *testing.T) {
	onCluster(t, 3, setup{firstHost: 1}, func(t *testing.T, c *cluster) {
		s := c.App(0)
		s.say("before")
		ann, bob := s.join("/a/chat?as=ann"), s.join("/a/board?as=bob", boardAt(1))
		c.Kill(c.Index(must(entityhook.Locate(s.rooms, "a"))))
		time.Sleep(6 * time.Second) // The eviction takes up to 4 s.
		ann.has(reset)
		frames := bob.take()
		match(t, only("reset", frames), reset)
		match(t, only("view", frames), boardAt(0))
		equal(t, "ticked", s.room().Ticked, true)
		s.wantLists("ann bob")
		bob.send(`{"call":"say","arg":"after"}`)
		ann.want(said("after"))
	})
}

func TestASocketMissesNothingWhileItsEntityMoves(t *testing.T) {
	onCluster(t, 3, setup{firstHost: 1}, func(t *testing.T, c *cluster) {
		activations.Store(0)
		cleanups.Store(0)
		s, moves := c.App(0), size(20)
		ann := s.join("/a/chat?as=ann")
		var pushes []string
		for range moves {
			host := c.Index(must(entityhook.Locate(s.rooms, "a")))
			left := make(chan error)
			go func() { left <- c.Leave(host) }()
			for i := range 250 {
				ann.send(fmt.Sprintf(`{"call":"say","arg":"%d"}`, len(pushes)))
				pushes = append(pushes, said(len(pushes)))
				time.Sleep(time.Duration(i/50) * 5 * time.Millisecond)
			}
			check(<-left)
			check(c.Restart(host))
		}
		ann.want(pushes...)
		equal(t, "the count", s.room().X, len(pushes))
		s.wantLists("ann")
		if n := activations.Load(); n <= int64(moves) || cleanups.Load() != n-1 {
			t.Errorf("%d moves gave %d activations and %d cleanups", moves, n, cleanups.Load())
		}
	})
}

func TestASocketIsListedFromItsFirstCallToItsLast(t *testing.T) {
	onNode(t, setup{}, func(t *testing.T, s *server) {
		s.room()
		ann := s.connect("/a/chat?as=ann")
		for range 50 {
			ann.send(`{"call":"move","arg":{"x":1}}`) // refuses a caller who is not listed
		}
		check(ann.ws.Close(1000, ""))
		s.wantLists("ann", "")
		equal(t, "moves", s.room().X, 50)
	})
}

func TestASocketWithoutAnEntityGets4503(t *testing.T) {
	onNode(t, setup{firstHost: 1}, func(_ *testing.T, s *server) {
		plain, watching := s.connect("/a/chat"), s.connect("/a/board")
		time.Sleep(s.Timeout)
		plain.want("not-handled", "closed 4503")
		watching.want("not-handled", "closed 4503")
	})
}

func TestSocketsCountAsStreamsAndCloseGradually(t *testing.T) {
	n := size(2000)
	onNode(t, setup{change: func(s *server) { s.MaxStreams = int64(n) }}, func(t *testing.T, s *server) {
		s.room()
		var clients []*client
		for i := range n {
			clients = append(clients, s.connect(fmt.Sprintf("/%d/chat", i/50)))
		}
		equal(t, "one more socket", s.connect("/a/chat").response.StatusCode, 503)
		post := httptest.NewRecorder()
		s.ServeHTTP(post, httptest.NewRequest(http.MethodPost, "/a/move", strings.NewReader(`{"x":1}`)))
		equal(t, "a POST", post.Code, 200)
		settle()
		check(s.http.Shutdown(t.Context()))
		open := int64(n)
		for range 50 {
			settle()
			if closed := open - s.Stats().Streams; closed > 150 {
				t.Errorf("%d sockets were closed in 100 ms, want at most 150", closed)
			}
			open = s.Stats().Streams
		}
		equal(t, "open after 5 s", open, 0)
		for _, c := range clients {
			c.has(reset, "closed 1012")
		}
	})
}

func TestAShutdownAnswersTheCallInProgress(t *testing.T) {
	onNode(t, setup{}, func(t *testing.T, s *server) {
		busy, idle := s.join("/a/chat"), s.join("/a/chat")
		busy.send(`{"id":1,"call":"say","arg":"slow"}`, `{"id":2,"call":"say","arg":"late"}`)
		settle()
		check(s.http.Shutdown(t.Context()))
		idle.want("closed 1012")
		time.Sleep(8 * time.Second)
		busy.want(`{"id":1,"result":1}`, "closed 1012")
		equal(t, "calls", s.room().X, 1)
	})
}
