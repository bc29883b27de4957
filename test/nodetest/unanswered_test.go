//go:build full || acceptance

package nodetest

import (
	"errors"
	"io"
	"testing"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/actor"
)

// An actor has passed a request on to a third node, which is then removed.
func TestAForwardedAskThatIsGivenUpIsAnAskError(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		nodes := w.startAll(3)
		_, silent := serveFetch(t, nodes[2], nodes[1], func(*actor.Ctx[fetch], fetch) error { return nil })
		_, forwarding := serveFetch(t, nodes[1], nodes[0], func(c *actor.Ctx[fetch], m fetch) error { return silent.Tell(c, m) })
		time.AfterFunc(time.Second, nodes[2].Kill)
		err := fetchWithin(forwarding, 1, time.Hour)
		ask, unanswered := errors.AsType[*actor.AskError](err)
		if !unanswered || ask.Fate != actor.Unknown || !errors.Is(err, troupe.ErrPeerRemoved) {
			t.Fatalf("got %v; want an AskError of unknown fate with its cause", err)
		}

		// The same cause is an answer if an actor passes it on.
		_, answering := serveFetch(t, nodes[0], nodes[1], func(c *actor.Ctx[fetch], m fetch) error { return m.Reply.Fail(c, ask.Err) })
		err = fetchWithin(answering, 1, time.Minute)
		if _, unanswered := errors.AsType[*actor.AskError](err); unanswered || !errors.Is(err, troupe.ErrPeerRemoved) {
			t.Errorf("got %#v; want the actor's answer", err)
		}
	})
}

// A lastFailure is an application's own wire.Replier.
type lastFailure struct{ err error }

func (*lastFailure) Reply([]byte) error { return nil }

func (l *lastFailure) Fail(err error) error {
	l.err = err
	return nil
}

func TestAnApplicationsReplierGetsARejectionAsItIs(t *testing.T) {
	data, _, err := fetchProtocol.Append(nil, fetch{})
	if err != nil {
		t.Fatal(err)
	}
	var last lastFailure
	request, err := fetchProtocol.Decode(data, &last)
	if err != nil {
		t.Fatal(err)
	}
	_, ask, err := fetchProtocol.Append(nil, request)
	if err != nil {
		t.Fatal(err)
	}
	ask.Reject(io.EOF)
	if last.err != io.EOF { //nolint:errorlint // identity is the point
		t.Errorf("got %#v; want io.EOF itself", last.err)
	}
}
