package gateway

import (
	"bytes"
	"context"
	"net/http"
	"time"

	"github.com/troupe-go/troupe/internal/basics/extension"
)

// A grant allows a socket to call one method.
type grant struct {
	caller context.Context
	until  time.Time
}

// callerOf authorizes a call, unless its method has a grant. A refusal leaves the socket open, unless its ID has changed.
func (s *socket) callerOf(method string) (context.Context, error) {
	if g := s.grants[method]; time.Now().Before(g.until) {
		return g.caller, nil
	}
	caller, p := s.reauthorize(s.caller, method)
	if p != nil && p.provisional && s.session.id != "" {
		caller, p = s.confirmRefusal(method)
	}
	if p != nil && p.Code == otherID {
		s.closeWith(new(*p))
	}
	if p != nil {
		return nil, p
	}
	if s.grants == nil {
		s.grants = map[string]grant{}
	}
	s.grants[method] = grant{caller, time.Now().Add(authorizeEvery)}
	return caller, nil
}

// confirmRefusal distinguishes a forbidden method from an outage of the authorization function, in
// which the check of the socket itself fails too. If that succeeds, the outage may just have ended.
func (s *socket) confirmRefusal(method string) (context.Context, *problem) {
	_, p := s.reauthorize(s.caller, s.route.call.Method)
	switch {
	case p == nil:
		return s.reauthorize(s.caller, method)
	case p.provisional:
		return nil, &problem{Status: http.StatusServiceUnavailable, Code: "not-handled", Detail: "the call could not be authorized; repeat it"}
	}
	return nil, p
}

// authorizeViews asks for each watched view by its name, and withholds the results of those that are
// refused. Such a view is still watched, because its error may be what keeps the client off the
// socket. An outage of the authorization function changes no view's access, and is returned.
func (s *socket) authorizeViews() (outage error) {
	for i, o := range s.route.socket.watched {
		_, p := s.reauthorize(s.caller, o.Name)
		if p != nil && p.provisional {
			_, p = s.confirmRefusal(o.Name)
		}
		if p != nil && p.Status == http.StatusServiceUnavailable {
			outage = p
		} else if was := s.withheld[i].Swap(p != nil); was && p == nil {
			s.wake()
		}
	}
	return outage
}

// renew authorizes the socket again. If the caller's fields have changed, such as its roles, its personal views follow.
func (s *socket) renew() time.Duration {
	caller, p := s.reauthorize(s.caller, s.route.call.Method)
	if p != nil {
		if p.Status != http.StatusServiceUnavailable {
			s.closeWith(p)
		}
		return authorizeEvery
	}
	_ = s.authorizeViews() // an open socket survives an outage
	for _, v := range s.views {
		if v.op.Personal && !bytes.Equal(v.feed.caller, extension.CallerOf(caller)) {
			v.unsubscribe()
			v.subscribe(caller)
		}
	}
	return authorizeEvery
}
