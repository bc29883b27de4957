package shard

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/shard/internal/custody"
)

// The checks are those of TestDeliverySimulation. Here nodes leave with a backlog that outlasts them, and
// their custodians and owners then leave together or in a chain, crash, or are cut off from each other.
func TestDeliverySimulationOfCustody(t *testing.T) {
	runSeeds(t, simulateCustody, 70357) // the last message of a custody is handled while its custodian passes it on
}

// staying is the number of nodes that do not leave, so that a leaving node finds all its custodians
// although one link is cut.
const staying = custody.Custodians + 1

// leaveLimit is much shorter than a backlog, but longer than any handler.
const leaveLimit = 8 * time.Second

func simulateCustody(w *world, seed uint64) {
	s := newSimulation(w, seed)
	s.pace, s.mailbox = 20*time.Millisecond, 1000
	w.delay = oneOf(s, 1, 1, 10, 30) * time.Millisecond
	crashesLeft := 0
	if s.crashes {
		crashesLeft = custody.Custodians - 1
	}
	for range 5 {
		for len(s.live) < staying+3 {
			s.add()
		}
		s.disturb()
		if crashesLeft > 0 && s.rng.IntN(3) == 0 {
			crashesLeft--
			s.crashSome()
		}
		s.leaveInGroup()
		if s.rng.IntN(4) > 0 {
			s.leaving.Wait()
		}
		time.Sleep(oneOf(s, 0, 0, 300, 3000) * time.Millisecond)
	}
	s.calm()
	for end := time.Now().Add(10 * time.Minute); len(s.missing()) > 0 && time.Now().Before(end); {
		time.Sleep(time.Second)
	}
	s.checkEnd(10 * time.Second)
}

// handoffLimit is long enough for each handoff, as the guarantee of graceful moves assumes. Behind a cut
// link, a handoff waits for a marker, and does so again after each change of the coordinator.
func (s *simulation) handoffLimit() time.Duration {
	if s.cut.Load() != nil {
		return 20 * time.Second
	}
	return leaveLimit
}

func oneOf(s *simulation, all ...time.Duration) time.Duration { return all[s.rng.IntN(len(all))] }

// pick returns the index of a node. It prefers the youngest ones, because they are the custodians.
func (s *simulation) pick() int {
	if s.rng.IntN(3) == 0 {
		return s.rng.IntN(len(s.live))
	}
	return len(s.live) - 1 - s.rng.IntN(min(len(s.live), 6))
}

func (s *simulation) disturb() {
	a, b := s.live[s.pick()], s.live[s.pick()]
	switch s.rng.IntN(6) {
	case 0, 1:
		s.cutLink(a, b)
	case 2:
		s.cut.Store(nil)
	case 3:
		// This world sends each record in a frame of its own, so a transfer over a link that is both
		// slow and lossy would take longer than a leave allows.
		s.lossy.Store(!s.lossy.Load() && s.delay == time.Millisecond)
	default:
		s.moveShard(a)
	}
}

// leaveInGroup lets up to three nodes leave at about the same time. The first may have a backlog, and
// new nodes may join meanwhile, so that the leaving ones choose different custodians.
func (s *simulation) leaveInGroup() {
	for i := range min(1+s.rng.IntN(3), len(s.live)-staying) {
		n := s.takeNode(s.pick())
		if i == 0 && (s.backlog.Load() == nil || s.rng.IntN(4) == 0) {
			s.backlog.Store(&n.id)
			time.Sleep(200 * s.pace)
		}
		s.beginLeave(n, s.handoffLimit())
		time.Sleep(oneOf(s, 0, 0, 0, 2, 40, 200, 1000) * time.Millisecond)
	}
	if s.rng.IntN(3) == 0 {
		time.Sleep(time.Duration(s.rng.IntN(7000)) * time.Millisecond)
		for range min(1+s.rng.IntN(3), staying+4-len(s.live)) {
			s.add()
		}
	}
}

// crashSome crashes one node, at once or while it passes its messages on at the end of a leave.
func (s *simulation) crashSome() {
	n := s.takeNode(s.pick())
	if s.rng.IntN(2) == 0 {
		s.crash(n)
		return
	}
	after := oneOf(s, 0, 188*time.Millisecond) + time.Duration(s.rng.Int64N(int64(6*s.delay)))
	s.logf("%v leaves, and crashes %v after its handoff", n.id, after)
	s.excuse(n)
	s.leaving.Go(func() { n.crashInLeave(after) })
}

// crashInLeave is leaveWithin up to a crash, which comes some time after the handoff.
func (n *fakeNode) crashInLeave(after time.Duration) {
	n.w.set(n, member.Leaving)
	ctx, cancel := context.WithTimeout(context.Background(), leaveLimit)
	defer cancel()
	for _, f := range n.onLeave {
		_ = f(ctx) // a slow handoff is no fault here
	}
	n.w.set(n, member.Exiting)
	time.Sleep(time.Second)
	ctx, cancel = context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	var hooks sync.WaitGroup
	for _, f := range n.afterHandoff {
		hooks.Go(func() { _ = f(ctx) }) // the crash interrupts it
	}
	time.Sleep(after)
	n.crash(time.Second)
	hooks.Wait()
}
