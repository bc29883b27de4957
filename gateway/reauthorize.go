package gateway

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/basics/extension"
	"github.com/troupe-go/troupe/internal/entities/live"
)

// authorizeEvery is how long an answer of the authorization function holds.
const authorizeEvery = time.Minute

// otherID is the code of the problem that IDFrom no longer gives the ID of a socket or stream.
const otherID = "other-id"

// A renewal says whether a route's streams and sockets are authorized again while they are open.
type renewal uint8

const (
	renewalUnset renewal = iota
	renewEveryMinute
	renewNever
)

// Reauthorize has a route's event streams and sockets authorized again every minute, so that they
// end when access is revoked. The authorization function then sees a copy of the opening request.
// [Get], [Status], [Stream] and [Socket] need this option or [AuthorizeOnce], unless the API has
// [AllowAll] and the route has no [IDFrom].
//
// A refusal, another caller, or another result of IDFrom ends the stream or socket with a problem.
// If only the caller's other fields have changed, a stream ends without one, and the client resumes
// it with those. Both survive entity.ErrTemporary.
func Reauthorize() Option { return func(r *route) { r.setRenewal(renewEveryMinute) } }

// AuthorizeOnce is the opposite of [Reauthorize]: a stream or socket that was admitted keeps
// delivering until it closes, even if its user loses access. It suits credentials that can be checked
// only once, such as a single-use ticket. A socket's calls and watched views are still authorized by
// their names, so such a ticket suits a socket only if it has neither.
func AuthorizeOnce() Option { return func(r *route) { r.setRenewal(renewNever) } }

func (r *route) staysOpen() bool { return r.streams || r.socket != nil }

func (r *route) setRenewal(choice renewal) {
	if !r.staysOpen() {
		r.refuse("Reauthorize and AuthorizeOnce are for routes that can stream")
	}
	if r.renewal != renewalUnset && r.renewal != choice {
		r.refuse("Reauthorize and AuthorizeOnce exclude each other")
	}
	r.renewal = choice
}

// checkRenewal demands a choice, because neither default is safe: one leaks data to a user who has
// lost access, and the other ends streams whose credentials can be checked only once. IDFrom
// counts as authorization, since it may derive the ID from the credentials.
func (a *API) checkRenewal(r *route) {
	if r.staysOpen() && r.renewal == renewalUnset && (!a.allowsAll || r.deriveID != nil) {
		r.refuse("a client can keep a stream or socket open after its access is revoked, so add one of these options:\n" +
			"\tgateway.Reauthorize()   // authorize it again every minute, and end it after a refusal\n" +
			"\tgateway.AuthorizeOnce() // authorize it only when it opens")
	}
}

// authorizeCopy shows the authorization function and [IDFrom] their own copy of the opening request.
func (x *exchange) authorizeCopy(method string) (caller context.Context, id string, err error) {
	defer x.catchPanic(&err)
	ctx, cancel := context.WithTimeout(x.r.Context(), x.api.Timeout)
	defer cancel()
	own := *x
	own.r = x.r.Clone(ctx)
	if x.route.deriveID != nil {
		own.id = ""
	}
	err = x.api.authorize(&own, Call{Type: x.route.call.Type, ID: own.id, Method: method})
	if err == nil {
		err = own.identifyBy(x.arg)
	}
	if err != nil && ctx.Err() != nil {
		err = x.denial(fmt.Errorf("%w: the authorization function has taken over %v", entity.ErrTemporary, x.api.Timeout))
	}
	return context.WithoutCancel(own.r.Context()), own.id, err
}

// reauthorize also refuses another caller or ID than at first.
func (x *exchange) reauthorize(first context.Context, method string) (context.Context, *problem) {
	caller, id, err := x.authorizeCopy(method)
	switch {
	case err != nil:
		return nil, x.problemOf(err)
	case nameOf(caller) != nameOf(first):
		return nil, &problem{Status: http.StatusUnauthorized, Code: "unauthenticated", Detail: "the credentials are now those of another caller"}
	case id != x.id:
		return nil, &problem{Status: http.StatusForbidden, Code: otherID, Detail: "the credentials now lead to another ID"}
	}
	return caller, nil
}

func nameOf(caller context.Context) string { return live.NameOf(extension.CallerOf(caller)) }

// renewals returns the times at which a stream is authorized again. It is nil without [Reauthorize].
func (x *exchange) renewals() <-chan time.Time {
	if x.route.renewal != renewEveryMinute {
		return nil
	}
	return time.Tick(authorizeEvery)
}

// errRevoked ends a stream whose authorization no longer holds.
var errRevoked = errors.New("the stream's authorization has changed")

func (e *eventWriter) renew() error {
	if err := e.send([]byte(keepAliveComment)); err != nil { // moves the write deadline beyond the function's timeout
		return err
	}
	first := e.r.Context()
	caller, p := e.reauthorize(first, e.route.call.Method)
	if p != nil && p.Status != http.StatusServiceUnavailable {
		return cmp.Or(e.send(e.appendProblem(nil, p)), errRevoked)
	}
	if p == nil && !bytes.Equal(extension.CallerOf(caller), extension.CallerOf(first)) {
		return errRevoked
	}
	return e.send(nil) // and beyond the next silence
}
