//go:build full || acceptance

package shard

import (
	"errors"
	"testing"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/basics/actorhook"
	"github.com/troupe-go/troupe/shard/internal/region"
)

// passedOn asks, from a third node, an entity that is busy for that long on its
// home b; the request takes the way over a, by a route that is wrong.
func passedOn(t *testing.T, w *world, busy time.Duration) (a, b *fakeNode, answer <-chan error) {
	l := newLedger(t)
	b, edge := w.start("dad"), w.start("edge")
	typ := l.declare(b)
	typ.Role, typ.Delivery = "dad", AtMostOnce
	joinOn(t, b, typ)
	onEdge := joinOn(t, edge, typ)
	tell(t, onEdge, "#1", say{From: "x", N: 1})
	time.Sleep(5 * time.Second)
	a = w.start("dad")
	typ.Start = l.start(a.id)
	joinOn(t, a, typ)
	tell(t, onEdge, "#1", say{From: "x", N: 2, Work: busy})
	time.Sleep(5 * time.Second)
	s, err := onEdge.r.slots.of("#1")
	if err != nil {
		t.Fatal(err)
	}
	s.setRoute(region.Route{Shard: s.shard, Home: a.id, Epoch: s.route.target.epoch}, time.Now())
	answered := make(chan error, 1)
	go func() {
		got, err := ask(onEdge, "#1", time.Hour)
		if err == nil && len(got) != 2 {
			t.Errorf("the entity has heard %v, want two", got)
		}
		answered <- err
	}()
	time.Sleep(5 * time.Second)
	return a, b, answered
}

// An ask that a node passed on is answered to the asker itself: it does not need
// that node any more.
func TestAskOutlivesTheNodeThatPassedItOn(t *testing.T) {
	in(t, func(w *world) {
		a, _, answer := passedOn(t, w, time.Minute)
		a.leave()
		if err := <-answer; err != nil {
			t.Errorf("ask: %v", err)
		}
	})
}

// It ends with the node that has it.
func TestPassedOnAskEndsWithItsHome(t *testing.T) {
	in(t, func(w *world) {
		_, b, answer := passedOn(t, w, time.Minute)
		go b.crash(5 * time.Second)
		if err := <-answer; !errors.Is(err, troupe.ErrPeerRemoved) {
			t.Errorf("ask: %v, want ErrPeerRemoved", err)
		}
		time.Sleep(2 * time.Minute)
	})
}

// A request that comes back out of a mailbox still knows who asked, so that its next
// home answers there, and until when, so that it is not kept and sent for longer.
func TestRequestOutOfAMailboxKnowsItsAsker(t *testing.T) {
	messages := newProtocol()
	ask := actorhook.ReplyTo[[]int](nil)
	payload, _, err := messages.Append(nil, list{Reply: ask})
	if err != nil {
		t.Fatal(err)
	}
	until := time.Now().Add(time.Minute)
	from := origin{troupe.ID{UID: 7}, 320}
	m, err := messages.Decode(payload, &asked{origin: from, until: until})
	if err != nil {
		t.Fatal(err)
	}
	p := message{id: "#1", body: newShell(Type[msg]{Protocol: messages}).box(m)}
	if err := p.encode(); err != nil || !p.deadline.Equal(until) {
		t.Errorf("sealed again: %v, deadline %v, want %v", err, p.deadline, until)
	}
	if p.origin == nil || *p.origin != from {
		t.Errorf("sealed again: origin %v, want %v", p.origin, from)
	}
}

// A request that entities pass on by way of the node that has asked is confirmed by
// its answer there too.
func TestRequestPassedOnByItsAskersNodeIsLetGo(t *testing.T) {
	in(t, func(w *world) {
		l := newEars()
		dad, edge := w.start("dad"), w.start("edge")
		passing := func(n *fakeNode, name, role string, next *Entities[msg]) *Entities[msg] {
			typ := l.declare(n)
			typ.Name, typ.Role = name, role
			typ.Start = func(*actor.Ctx[msg]) (actor.Behavior[msg], error) {
				return func(c *actor.Ctx[msg], m msg) error { return next.Ref(c.Name()).Tell(c, m) }, nil
			}
			return joinOn(t, n, typ)
		}
		chain := func(n *fakeNode) (first, last *Entities[msg]) {
			last = joinOn(t, n, l.declare(n))
			return passing(n, "first", "dad", passing(n, "second", "edge", last)), last
		}
		chain(dad)
		first, last := chain(edge)
		for range 3 {
			if _, err := ask(first, "#1", time.Minute); err != nil {
				t.Errorf("ask: %v", err)
			}
		}
		settled(t, last, 10*time.Minute)
	})
}
