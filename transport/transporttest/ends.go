package transporttest

import (
	"bytes"
	"errors"
	"strings"
	"sync"
	"testing"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/cluster/peerlink"
	"github.com/troupe-go/troupe/internal/testing/linktest"
	"github.com/troupe-go/troupe/transport"
)

// reopen starts a new incarnation on the address of one that has ended.
func reopen(t *testing.T, tr transport.Transport, at member.Address, uid int64, h peerlink.Handler) transport.Endpoint {
	t.Helper()
	cfg := linktest.Config(uid)
	cfg.Listen = at
	return linktest.Open(t, tr, cfg, h)
}

// restart: REM-02 and the incarnation's part of MEM-06.
func restart(t *testing.T, tr transport.Transport) {
	var gotA, gotOld, gotNew linktest.Recorder
	a, b := pair(t, tr, &gotA, &gotOld)
	old := b.Self()
	send(t, a, old, peerlink.User, number(0))
	gotOld.UntilFrames(t, 1)
	if links := gotA.Links(); len(links) != 1 || links[0] != (linktest.Link{Peer: old, Up: true}) {
		t.Errorf("links %v, want one up to %v", links, old)
	}
	linktest.Kill(t, b)
	if err := gotA.UntilDown(t, old); err == nil {
		t.Error("LinkDown after a crash: no error")
	}

	b = reopen(t, tr, old.Address, 3, &gotNew)
	send(t, a, old, peerlink.User, number(1)) // for the old one only
	gotA.Until(t, "refusal of the old incarnation", func(_ []linktest.Frame, links []linktest.Link) bool {
		var refused *peerlink.RefusedError
		last := links[len(links)-1]
		return errors.As(last.Err, &refused) && refused.Reason == peerlink.RefusedIncarnation && refused.Peer == b.Self()
	})
	a.Quarantine(old)
	send(t, a, b.Self(), peerlink.User, number(2))
	if f := gotNew.UntilFrames(t, 1); len(f) != 1 || !isNumber(f[0], 2) {
		t.Errorf("the new incarnation got %v, want only what was for it", f)
	}
	wantCount(t, a.Stats().Dropped, "incarnation", 1)
}

// otherCluster: MEM-06.
func otherCluster(t *testing.T, tr transport.Transport) {
	var gotA, gotB linktest.Recorder
	cfg := linktest.Config(2)
	cfg.Cluster = "other"
	a, b := linktest.Open(t, tr, linktest.Config(1), &gotA), linktest.Open(t, tr, cfg, &gotB)
	wantRefusal(t, a, &gotA, b.Self().Address, peerlink.RefusedCluster, `"test"`, `"other"`)
	if len(gotB.Frames()) != 0 {
		t.Errorf("the other cluster got %v", gotB.Frames())
	}
	wantCount(t, a.Stats().Dropped, "refused", 1)
	wantCount(t, a.Stats().RefusedBy, "cluster", 1)
	wantCount(t, b.Stats().Refused, "cluster", 1)
}

// otherName: REM-07. The peer is reached, but it is known by another name.
func otherName(t *testing.T, tr transport.Transport) {
	var gotA linktest.Recorder
	cfg := linktest.Config(2)
	cfg.Advertise = member.Address{Host: "node-2.example"}
	a, b := linktest.Open(t, tr, linktest.Config(1), &gotA), linktest.Open(t, tr, cfg, &linktest.Recorder{})
	used := member.Address{Host: "127.0.0.1", Port: b.Self().Port}
	wantRefusal(t, a, &gotA, used, peerlink.RefusedAddress, used.String(), b.Self().Address.String())
}

// quarantine: REM-01 and REM-02.
func quarantine(t *testing.T, tr transport.Transport) {
	var gotA, gotB linktest.Recorder
	a, b := pair(t, tr, &gotA, &gotB)
	send(t, a, b.Self(), peerlink.User, number(0))
	send(t, b, a.Self(), peerlink.User, number(0))
	gotA.UntilFrames(t, 1)
	gotB.UntilFrames(t, 1)

	a.Quarantine(b.Self())
	wantError(t, "Send to a quarantined node", a.Send(b.Self(), peerlink.User, nil), peerlink.ErrQuarantined)
	wantError(t, "LinkDown here", gotA.UntilDown(t, b.Self()), peerlink.ErrQuarantined)
	if err := gotB.UntilDown(t, a.Self()); err == nil {
		t.Error("LinkDown there: no error")
	}
	before := len(gotA.Frames())
	send(t, b, a.Self(), peerlink.User, number(1))
	gotB.Until(t, "the word that it is quarantined", func(_ []linktest.Frame, links []linktest.Link) bool {
		var refused *peerlink.RefusedError
		return errors.As(links[len(links)-1].Err, &refused) && refused.Reason == peerlink.RefusedQuarantined
	})
	if n := len(gotA.Frames()); n != before {
		t.Errorf("%d frames of a quarantined node were delivered", n-before)
	}

	at := b.Self().Address
	linktest.Kill(t, b)
	b = reopen(t, tr, at, 3, &linktest.Recorder{})
	send(t, b, a.Self(), peerlink.User, number(2))
	frames := gotA.UntilFrames(t, before+1)
	if last := frames[len(frames)-1]; last.From != b.Self() || !isNumber(last, 2) {
		t.Errorf("got %v, want the new incarnation's frame", last)
	}
}

// handlerPanics: REM-06, the transport's part.
func handlerPanics(t *testing.T, tr transport.Transport) {
	count := 0
	got := linktest.Recorder{Gate: func(linktest.Frame) {
		if count++; count%10 == 0 {
			panic("cannot decode this")
		}
	}}
	a, b := pair(t, tr, &linktest.Recorder{}, &got)
	for i := range 1000 {
		send(t, a, b.Self(), peerlink.User, number(i))
	}
	got.UntilFrames(t, 900)
	if s := b.Stats(); s.Panics != 100 && s.Panics != 99 { // the last one may be under way
		t.Errorf("Panics = %d, want 100", s.Panics)
	}
	if s := a.Stats(); s.LinksDown != 0 || s.LinksUp != 1 {
		t.Errorf("links up %d, down %d, want one link all the time", s.LinksUp, s.LinksDown)
	}
}

// payloadIsOnlyLent: REM-12. Send copies; Receive lends, and Poison shows it.
func payloadIsOnlyLent(t *testing.T, tr transport.Transport) {
	var kept [][]byte
	got := make(chan struct{}, 100)
	a := linktest.Open(t, tr, linktest.Config(1), &linktest.Recorder{})
	b := linktest.Open(t, tr, linktest.Config(2), lender{func(payload []byte) {
		kept = append(kept, payload)
		got <- struct{}{}
	}})
	payload := number(7)
	send(t, a, b.Self(), peerlink.User, payload)
	copy(payload, "used again by the sender")
	<-got
	send(t, a, b.Self(), peerlink.User, number(8))
	<-got
	linktest.Kill(t, b) // every Receive has returned
	if bytes.Equal(kept[0], number(7)) {
		t.Error("a payload kept after Receive is unchanged, want it poisoned")
	}
}

// A lender hands out the very payloads.
type lender struct{ receive func([]byte) }

func (l lender) Receive(_ member.ID, _ peerlink.Lane, payload []byte) { l.receive(payload) }
func (lender) LinkUp(member.ID)                                       {}
func (lender) LinkDown(member.ID, error)                              {}

func disconnectFlushes(t *testing.T, tr transport.Transport) {
	var gotA, gotB linktest.Recorder
	a, b := pair(t, tr, &gotA, &gotB)
	const n = 5000
	for i := range n {
		send(t, a, b.Self(), peerlink.User, number(i))
	}
	a.Disconnect(b.Self())
	for i := range n { // goes to a new link, behind the old one
		send(t, a, b.Self(), peerlink.User, number(n+i))
	}
	wantRun(t, gotB.UntilFrames(t, 2*n), 2*n)
	wantError(t, "LinkDown", gotA.UntilDown(t, b.Self()), peerlink.ErrDisconnected)
}

func closeFlushes(t *testing.T, tr transport.Transport) {
	var gotA, gotB linktest.Recorder
	a, b := pair(t, tr, &gotA, &gotB)
	const n = 5000
	for i := range n {
		send(t, a, b.Self(), peerlink.User, number(i))
		send(t, a, b.Self(), peerlink.User+1, number(i))
	}
	closeCleanly(t, a)
	frames := gotB.Frames() // all has been read when Close returns
	for _, lane := range []peerlink.Lane{peerlink.User, peerlink.User + 1} {
		wantRun(t, inLane(frames, a.Self(), lane), n)
	}
	wantError(t, "Send after Close", a.Send(b.Self(), peerlink.User, nil), peerlink.ErrClosed)
	wantError(t, "LinkDown", gotA.UntilDown(t, b.Self()), peerlink.ErrClosed)
}

// closeIsIdempotent: SHD-16, here for a whole endpoint.
func closeIsIdempotent(t *testing.T, tr transport.Transport) {
	a, b := pair(t, tr, &linktest.Recorder{}, &linktest.Recorder{})
	send(t, a, b.Self(), peerlink.User, number(0))
	var wg sync.WaitGroup
	for range 8 {
		wg.Go(func() { closeCleanly(t, a) })
		wg.Go(func() { a.Disconnect(b.Self()) })
		wg.Go(func() { a.Quarantine(b.Self()) })
	}
	wg.Wait()
	closeCleanly(t, a)
}

// wantRefusal sends a frame to an address, and expects a refusal whose text contains all the names.
func wantRefusal(t *testing.T, from transport.Endpoint, got *linktest.Recorder, to member.Address, reason peerlink.Refusal, names ...string) {
	t.Helper()
	if err := from.SendAddress(to, number(0)); err != nil {
		t.Fatalf("SendAddress: %v", err)
	}
	err := got.UntilDown(t, member.ID{Address: to})
	refused, ok := errors.AsType[*peerlink.RefusedError](err)
	if !ok || !errors.Is(err, peerlink.ErrRefused) || refused.Reason != reason {
		t.Fatalf("LinkDown: %v, want a RefusedError with the reason %v", err, reason)
	}
	for _, name := range names {
		if !strings.Contains(err.Error(), name) {
			t.Errorf("refusal %q does not name %s", err, name)
		}
	}
}
