//go:build full || acceptance

package nodetest

import (
	"errors"
	"fmt"
	"io"
	"testing"
	"time"

	"github.com/troupe-go/troupe/actor"
)

// passOn returns a behavior that hands each request, with its Reply, to the next actor.
func passOn(next actor.Ref[fetch]) actor.Behavior[fetch] {
	return func(c *actor.Ctx[fetch], m fetch) error { return next.Tell(c, m) }
}

func TestAnAskThatIsGivenUpIsAnAskErrorOnEveryNode(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		nodes := w.startAll(3)
		const errGone = actor.Error("gone")
		reasons := []error{errGone}
		for i := range 20 { // more causes than an error can carry
			reasons = append(reasons, actor.Error(fmt.Sprint("reason ", i)))
		}
		giveUp := func(_ *actor.Ctx[fetch], m fetch) error {
			ask, _ := m.Reply.Promise()
			ask.Reject(errors.Join(reasons...))
			return nil
		}
		local, remote := serveFetch(t, nodes[2], nodes[1], giveUp)
		_, forwarded := serveFetch(t, nodes[1], nodes[0], passOn(remote))
		for route, ref := range map[string]actor.Ref[fetch]{"local": local, "remote": remote, "forwarded": forwarded} {
			err := fetchWithin(ref, 1, time.Minute)
			ask, unanswered := errors.AsType[*actor.AskError](err)
			if !unanswered || ask.Fate != actor.Unknown || !errors.Is(err, errGone) {
				t.Errorf("%s: got %v; want an AskError of unknown fate with its cause", route, err)
			}
		}

		// The same cause is an answer once an actor has passed it on.
		_, answering := serveFetch(t, nodes[1], nodes[0], func(c *actor.Ctx[fetch], m fetch) error {
			return m.Reply.Fail(c, errors.Unwrap(fetchWithin(remote, 1, time.Minute)))
		})
		err := fetchWithin(answering, 1, time.Minute)
		if _, unanswered := errors.AsType[*actor.AskError](err); unanswered || !errors.Is(err, errGone) {
			t.Errorf("got %#v; want the actor's answer", err)
		}
	})
}

// A lastFailure is an application's own actor.Responder.
type lastFailure struct{ err error }

func (*lastFailure) Respond(int) error { return nil }

func (l *lastFailure) Fail(err error) error {
	l.err = err
	return nil
}

func TestAnApplicationsResponderGetsARejectionAsItIs(t *testing.T) {
	var last lastFailure
	ask, _ := actor.ReplyTo[int](&last).Promise()
	ask.Reject(io.EOF)
	if last.err != io.EOF { //nolint:errorlint // identity is the point
		t.Errorf("got %#v; want io.EOF itself", last.err)
	}
}
