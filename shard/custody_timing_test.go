package shard

import (
	"bytes"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/cluster/peerlink"
	"github.com/troupe-go/troupe/wire"
)

// These cases need leaves that end at chosen instants, which a real membership does not allow.

// stepNodes returns a function that adds a node. The type has one shard, on a node with the role "host".
func stepNodes(w *world, handle func(*actor.Ctx[any], toldStep)) func(roles ...string) *simNode {
	steps := Type[any]{
		Name: "steps", Shards: 1, Role: "host", Protocol: wire.MustProtocol[any](wire.Message("tell", toldStep{})),
		Start: func(*actor.Ctx[any]) (actor.Behavior[any], error) {
			return func(c *actor.Ctx[any], m any) error { handle(c, m.(toldStep)); return nil }, nil
		},
	}
	return func(roles ...string) *simNode {
		n := w.start(roles...)
		e, err := join(n, steps)
		if err != nil {
			w.t.Fatal(err)
		}
		return &simNode{fakeNode: n, entities: e}
	}
}

func (n *simNode) tellSteps(count int, m toldStep) {
	for m.N = range count {
		if err := n.entities.Ref("a").Tell(n.w.t.Context(), m); err != nil {
			n.w.t.Fatal(err)
		}
	}
}

func untilStopped(c *actor.Ctx[any], _ toldStep) { <-c.Done() }

// eachFrameTakes limits the bandwidth of every lane.
func eachFrameTakes(d time.Duration) func(_, _ member.ID, _ peerlink.Lane, _ []byte) bool {
	return func(_, _ member.ID, _ peerlink.Lane, _ []byte) bool {
		time.Sleep(d)
		return false
	}
}

// The transfers of two custodians that stand by arrive side by side, and must count only once.
func TestCustodiansThatLeaveAtOncePassOnOneCopy(t *testing.T) {
	in(t, func(w *world) {
		const sent = 100
		w.loses = eachFrameTakes(100 * time.Microsecond)
		add := stepNodes(w, untilStopped)
		add("host")
		sender, third, second := add(), add(), add()
		add()
		sender.tellSteps(sent, toldStep{})
		sender.leave()
		successors := []*simNode{add(), add()}
		var leaves sync.WaitGroup
		leaves.Go(second.leave)
		leaves.Go(third.leave)
		leaves.Wait()
		for _, n := range successors {
			if got := n.entities.Region().Waiting(); got != sent {
				t.Errorf("%v has %d copies of %d messages", n.id, got, sent)
			}
		}
	})
}

// The leave is too short for the copies that the node keeps as a standby, which two other nodes have too.
func TestALeavingCustodianPassesOnItsOwnMessagesFirst(t *testing.T) {
	in(t, func(w *world) {
		var isSlow atomic.Bool
		w.loses = func(_, _ member.ID, _ peerlink.Lane, frame []byte) bool {
			if isSlow.Load() && bytes.Contains(frame, []byte("backlog")) {
				time.Sleep(time.Duration(len(frame)) * 500 * time.Microsecond)
			}
			return false
		}
		add := stepNodes(w, untilStopped)
		add("host")
		sender, standby := add(), add()
		add()
		add()
		sender.tellSteps(100, toldStep{From: "backlog"})
		sender.leave()
		add()
		add()
		add()
		standby.tellSteps(1, toldStep{})
		isSlow.Store(true)
		standby.leave()
		if drops := standby.entities.Region().Drops(); len(drops) > 0 {
			t.Errorf("the node has dropped %v", drops)
		}
	})
}

// The owner handles a message after its sender has taken the copy out, and has left before a custodian asks.
func TestAnOwnerReportsOnASenderThatIsLeaving(t *testing.T) {
	in(t, func(w *world) {
		var calls atomic.Int32
		var owner atomic.Pointer[member.ID]
		var isLossy atomic.Bool
		w.loses = func(_, to member.ID, _ peerlink.Lane, frame []byte) bool {
			isTransfer := bytes.Contains(frame, []byte("backlog")) && to != *owner.Load()
			return isTransfer && isLossy.Load()
		}
		add := stepNodes(w, func(_ *actor.Ctx[any], m toldStep) { calls.Add(1); time.Sleep(m.Work) })
		add()
		add()
		add()
		host, sender := add("host"), add()
		owner.Store(&host.id)
		time.Sleep(5 * time.Second)
		isLossy.Store(true)
		time.AfterFunc(5300*time.Millisecond, func() { isLossy.Store(false) })
		sender.tellSteps(1, toldStep{From: "backlog", Work: 4220 * time.Millisecond})
		time.Sleep(10 * time.Millisecond)
		add("host")
		var leaves sync.WaitGroup
		leaves.Go(func() { sender.leaveWithin(4 * time.Second) }) // its transfer begins after about 4.2 s
		time.Sleep(4 * time.Second)
		host.leave()
		leaves.Wait()
		time.Sleep(time.Minute)
		if n := calls.Load(); n != 1 {
			t.Errorf("the message was handled %d times", n)
		}
	})
}

// The acting custodian crashes at each step of its leave, while no node hosts the shard. Its standbys must
// still have their copies. If its successor has them too, both send them, and the successor's arrive last.
func TestACustodianThatCrashesInItsLeaveCausesNoLossOrUnmarkedRepeat(t *testing.T) {
	for after := time.Duration(0); after < 8*time.Millisecond; after += 900 * time.Microsecond {
		t.Run(after.String(), func(t *testing.T) { crashInTransfer(t, after) })
	}
}

func crashInTransfer(t *testing.T, after time.Duration) {
	in(t, func(w *world) {
		w.slowLeaves = true
		var cut atomic.Pointer[[2]member.ID]
		w.loses = dataLanesOf(&cut)
		var calls, unmarked [3]atomic.Int32
		add := stepNodes(w, func(c *actor.Ctx[any], m toldStep) {
			_, isRepeat, _ := InHand(c)
			if calls[m.N].Add(1) > 1 && !isRepeat {
				unmarked[m.N].Add(1)
			}
		})
		add()
		add()
		sender, first := add(), add()
		sender.tellSteps(len(calls), toldStep{}) // no node hosts the shard yet
		sender.leaveWithin(time.Second)
		add()
		add()
		successor := add()
		first.crashInLeave(after)
		cut.Store(&[2]member.ID{successor.id, add("host").id})
		time.Sleep(20 * time.Second)
		cut.Store(nil)
		time.Sleep(20 * time.Second)
		wantNoLossOrUnmarkedRepeat(t, calls[:], unmarked[:])
	})
}

// The acting custodian crashes. The owner adopts its queued messages in a move, and a standby sends them
// too. The owner's arrive last, because it is cut off from the next owner for a while.
func TestAnOwnerMarksWhatItAdoptsFromACrashedCustodian(t *testing.T) {
	in(t, func(w *world) {
		var cut atomic.Pointer[[2]member.ID]
		w.loses, w.slowLeaves = dataLanesOf(&cut), true
		var calls, unmarked [20]atomic.Int32
		add := stepNodes(w, func(c *actor.Ctx[any], m toldStep) {
			_, isRepeat, _ := InHand(c)
			if calls[m.N].Add(1) > 1 && !isRepeat {
				unmarked[m.N].Add(1)
			}
			time.Sleep(m.Work)
		})
		add()
		add()
		sender, first := add(), add()
		sender.tellSteps(len(calls), toldStep{Work: time.Second}) // no node hosts the shard yet
		sender.leaveWithin(time.Second)
		owner := add("host")
		for calls[0].Load() == 0 {
			time.Sleep(100 * time.Millisecond)
		}
		first.crash(time.Second)
		cut.Store(&[2]member.ID{owner.id, add("host").id})
		time.AfterFunc(2*time.Minute, func() { cut.Store(nil) })
		owner.leaveWithin(10 * time.Minute)
		time.Sleep(3 * time.Minute)
		wantNoLossOrUnmarkedRepeat(t, calls[:], unmarked[:])
	})
}

// dataLanesOf loses the data frames from the first of two nodes to the second, while ends is set.
func dataLanesOf(ends *atomic.Pointer[[2]member.ID]) func(_, _ member.ID, _ peerlink.Lane, _ []byte) bool {
	return func(from, to member.ID, lane peerlink.Lane, _ []byte) bool {
		cut := ends.Load()
		return lane != peerlink.Control && cut != nil && *cut == [2]member.ID{from, to}
	}
}

func wantNoLossOrUnmarkedRepeat(t *testing.T, calls, unmarked []atomic.Int32) {
	t.Helper()
	for i := range calls {
		if calls[i].Load() == 0 || unmarked[i].Load() > 0 {
			t.Errorf("message %d was handled %d times, %d of them as an unmarked repeat", i, calls[i].Load(), unmarked[i].Load())
		}
	}
}
