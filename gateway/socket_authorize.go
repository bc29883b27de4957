package gateway

import (
	"bytes"
	"context"
	"fmt"
	"net/http"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/basics/extension"
	"github.com/troupe-go/troupe/internal/entities/live"
)

// authorizeEvery is how long an answer of the authorization function holds.
const authorizeEvery = time.Minute

// A grant allows a socket to call one method.
type grant struct {
	caller context.Context
	until  time.Time
}

// authorize shows the authorization function its own copy of the opening request, and returns the caller's context.
func (s *socket) authorize(method string) (_ context.Context, err error) {
	defer s.catchPanic(&err)
	ctx, cancel := context.WithTimeout(s.r.Context(), s.api.Timeout)
	defer cancel()
	x := s.exchange
	x.r = s.r.Clone(ctx)
	err = s.api.authorize(&x, Call{Type: s.call.Type, ID: s.call.ID, Method: method})
	if err != nil && ctx.Err() != nil {
		err = s.denial(fmt.Errorf("%w: the authorization function has taken over %v", entity.ErrTemporary, s.api.Timeout))
	}
	return context.WithoutCancel(x.r.Context()), err
}

// reauthorize also refuses another caller than the one who has opened the socket.
func (s *socket) reauthorize(method string) (context.Context, *problem) {
	caller, err := s.authorize(method)
	if err != nil {
		return nil, s.problemOf(err)
	}
	if !live.SameCaller(extension.CallerOf(caller), extension.CallerOf(s.caller)) {
		return nil, &problem{Status: http.StatusUnauthorized, Code: "unauthenticated", Detail: "the credentials are now those of another caller"}
	}
	return caller, nil
}

// callerOf authorizes a call, unless its method has a grant. A refusal leaves the socket open.
func (s *socket) callerOf(method string) (context.Context, error) {
	if g := s.grants[method]; time.Now().Before(g.until) {
		return g.caller, nil
	}
	caller, p := s.reauthorize(method)
	if p != nil {
		return nil, p
	}
	if s.grants == nil {
		s.grants = map[string]grant{}
	}
	s.grants[method] = grant{caller, time.Now().Add(authorizeEvery)}
	return caller, nil
}

// renew authorizes the socket again. If the caller's fields have changed, such as its roles, its personal views follow.
func (s *socket) renew() time.Duration {
	caller, p := s.reauthorize(s.call.Method)
	if p != nil {
		if p.Status != http.StatusServiceUnavailable {
			s.closeWith(p)
		}
		return authorizeEvery
	}
	for _, v := range s.views {
		if v.op.Personal && !bytes.Equal(v.feed.caller, extension.CallerOf(caller)) {
			v.unsubscribe()
			v.subscribe(caller)
		}
	}
	return authorizeEvery
}
