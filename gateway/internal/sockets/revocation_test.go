//go:build full || acceptance

package sockets

import (
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/gateway"
)

// refusalOf returns the panic of a route's declaration, or "".
func refusalOf(declare func()) (text string) {
	defer func() {
		if p := recover(); p != nil {
			text = fmt.Sprint(p)
		}
	}()
	declare()
	return ""
}

func TestALongLivedRouteMustChooseItsAuthorization(t *testing.T) {
	onNode(t, setup{game: stored}, func(t *testing.T, s *server) {
		routes := map[string]func(*gateway.API, ...gateway.Option){
			"Get": func(api *gateway.API, o ...gateway.Option) { gateway.Get(api, "/a/{id}", s.rooms, stored.state, o...) },
			"Socket": func(api *gateway.API, o ...gateway.Option) {
				gateway.Socket(api, "/a/{id}", s.rooms, []entity.Operation[room]{stored.said}, o...)
			},
		}
		refuseAll := func(*http.Request, gateway.Call) error { return gateway.ErrForbidden }
		for name, add := range routes {
			for _, api := range []*gateway.API{gateway.New(refuseAll), gateway.Authenticated(byQuery)} {
				text := refusalOf(func() { add(api) })
				if !strings.Contains(text, "gateway.Reauthorize()") || !strings.Contains(text, "gateway.AuthorizeOnce()") {
					t.Errorf("%s without a choice: the refusal is %q, want both options", name, text)
				}
			}
			equal(t, name+" for everyone", refusalOf(func() { add(gateway.New(gateway.AllowAll)) }), "")
			own := gateway.IDFrom(func(r *http.Request, _ entity.None) string { return r.URL.Query().Get("as") })
			equal(t, name+" with IDFrom is refused", refusalOf(func() { add(gateway.New(gateway.AllowAll), own) }) != "", true)
			for _, choice := range []gateway.Option{gateway.Reauthorize(), gateway.AuthorizeOnce()} {
				equal(t, name+" with a choice", refusalOf(func() { add(gateway.New(refuseAll), choice) }), "")
			}
			both := refusalOf(func() { add(gateway.New(refuseAll), gateway.Reauthorize(), gateway.AuthorizeOnce()) })
			equal(t, name+" with both is refused", both != "", true)
		}
	})
}

// refusing returns an authentication function that gives one method the error that refusal holds.
func refusing(method string, refusal *atomic.Pointer[error]) func(*http.Request, gateway.Call) (player, error) {
	return func(r *http.Request, call gateway.Call) (player, error) {
		name := r.URL.Query().Get("as")
		if err := refusal.Load(); err != nil && call.Method == method && name == "ann" {
			return player{}, *err
		}
		return player{Name: name}, nil
	}
}

func TestASocketWithholdsARefusedView(t *testing.T) {
	for _, cause := range []error{gateway.ErrForbidden, gateway.ErrUnauthenticated, errBanned, fmt.Errorf("no %s", "boards")} {
		var refusal atomic.Pointer[error]
		refusal.Store(&cause)
		onNode(t, setup{authenticate: refusing("board", &refusal)}, func(t *testing.T, s *server) {
			ann, bob := s.join("/a/board?as=ann"), s.join("/a/board?as=bob", boardAt(0))
			s.say("hi")
			settle()
			ann.has(said("hi"))
			match(t, only("view", bob.take()), boardAt(1))

			refusal.Store(nil)
			time.Sleep(time.Minute)
			ann.want(boardAt(1))

			refusal.Store(&cause)
			time.Sleep(time.Minute)
			s.say("bye")
			ann.want(said("bye"))
		})
	}
}

func TestAnOutageOfAViewsAuthorizationChangesNoAccess(t *testing.T) {
	var refusal atomic.Pointer[error]
	onNode(t, setup{authenticate: refusing("board", &refusal)}, func(t *testing.T, s *server) {
		open := s.join("/a/board?as=ann", boardAt(0))
		refusal.Store(new(error(entity.ErrTemporary)))
		s.connect("/a/board?as=ann").want(`"status":503`, "closed 4503")
		time.Sleep(2 * time.Minute)
		s.say("hi")
		settle()
		match(t, only("view", open.take()), boardAt(1))
	})
}

func TestASocketThatIsAuthorizedOnceOutlivesARevocation(t *testing.T) {
	var refusal atomic.Pointer[error]
	change := func(s *server) {
		gateway.Socket(s.API, "/{id}/once", s.rooms, []entity.Operation[room]{stored.said}, gateway.AuthorizeOnce())
	}
	onNode(t, setup{game: stored, change: change, authenticate: refusing("socket", &refusal)}, func(t *testing.T, s *server) {
		once, renewed := s.join("/a/once?as=ann"), s.join("/a/chat?as=ann")
		refusal.Store(new(gateway.ErrForbidden))
		time.Sleep(2 * time.Minute)
		s.say("hi")
		once.want(said("hi"))
		renewed.want(`"status":403`, "closed 4403")
	})
}
