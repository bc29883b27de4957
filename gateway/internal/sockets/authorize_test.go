package sockets

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/gateway"
)

func TestASocketFromAnotherOriginIsRefused(t *testing.T) {
	onNode(t, setup{}, func(t *testing.T, s *server) {
		activations.Store(0)
		for _, origin := range []string{"https://other.example", "http://api:81", "null"} {
			equal(t, origin, s.connect("/a/board", "Origin", origin).response.StatusCode, 403)
		}
		time.Sleep(5 * time.Second)
		equal(t, "activations", activations.Load(), 0)
		match(t, s.log.take()[:1], "origin=https://other.example")
		check(s.CrossOrigin.AddTrustedOrigin("https://other.example"))
		s.connect("/a/chat", "Origin", "https://other.example").want(reset)
		s.connect("/a/chat", "Origin", "http://api").want(reset)
	})
}

// changing admits each token for 90 s of virtual time. The token says what happens then.
func changing(r *http.Request, _ gateway.Call) (player, error) {
	token := strings.TrimPrefix(r.URL.Query().Get("token"), "secret-")
	switch {
	case token != "" && time.Since(time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC)) < 90*time.Second:
		return player{Name: "ann", Role: " the admin"}, r.Context().Err()
	case token == "demoted":
		return player{Name: "ann"}, nil
	case token == "reassigned":
		return player{Name: "bob"}, nil
	case token == "outage":
		return player{}, entity.ErrTemporary
	case token == "hangs":
		<-r.Context().Done()
		return player{}, r.Context().Err()
	case token == "revoked":
		return player{}, errors.New("no longer a member")
	case token == "panics":
		panic(http.ErrAbortHandler)
	}
	return player{}, gateway.ErrUnauthenticated
}

// The cases "expires" and "demoted" are dotnet/aspnetcore#39934 and #66718.
func TestASocketIsAuthorizedAgainEveryMinute(t *testing.T) {
	outcomes := map[string][]string{
		"expires":    {`"status":401`, "closed 4401"},
		"reassigned": {"another caller", "closed 4401"},
		"revoked":    {`"status":403`, "closed 4403"},
		"panics":     {`"status":500`, "closed 4500"},
		"demoted":    {`{"view":"seat","value":"ann"}`},
		"outage":     nil,
		"hangs":      nil,
	}
	onNode(t, setup{authenticate: changing}, func(t *testing.T, s *server) {
		s.connect("/a/seat").want(`"status":401`, "closed 4401")
		clients := map[string]*client{}
		for token := range outcomes {
			clients[token] = s.join("/a/seat?token=secret-"+token, "ann the admin")
		}
		time.Sleep(80 * time.Second)
		equal(t, "open", int(s.Stats().Streams), len(clients))
		time.Sleep(60 * time.Second)
		for token, frames := range outcomes {
			clients[token].want(frames...)
		}
		log := fmt.Sprint(s.log.take())
		if strings.Contains(log, "secret") || !strings.Contains(log, "no longer a member") {
			t.Errorf("want a log with the cause and without a token, got %s", log)
		}
	})
}

func TestEachMethodOfASocketIsAuthorized(t *testing.T) {
	var asked record
	authenticate := func(_ *http.Request, call gateway.Call) (player, error) {
		fmt.Fprint(&asked, call)
		if call.Method == "say" {
			return player{}, errRefused
		}
		return player{}, nil
	}
	onNode(t, setup{authenticate: authenticate}, func(t *testing.T, s *server) {
		const move = `{"call":"move","arg":{"x":1}}`
		c := s.join("/a/chat")
		for range 2 {
			c.send(move, `{"call":"say","arg":"hi"}`, move)
			c.want(`"status":403`)
			match(t, asked.take(), "{room a socket}", "{room a move}", "{room a say}")
			time.Sleep(time.Minute)
		}
		equal(t, "moves", s.room().X, 4)
	})
}

func TestASocketThatAViewRefusesIsNeverListed(t *testing.T) {
	onNode(t, setup{}, func(_ *testing.T, s *server) {
		for _, name := range []string{"a", "b", "c", "d"} {
			s.join("/a/seat?as="+name, `{"view":"seat","value":"`+name+`"}`)
		}
		fifth := s.connect("/a/seat?as=e")
		s.say("hi")
		fifth.want(`"status":422`, "closed 4422")
		s.wantLists("a", "a b", "a b c", "a b c d")
	})
}
