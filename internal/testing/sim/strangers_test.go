package sim

import (
	"fmt"
	"testing"
	"time"

	"github.com/troupe-go/troupe/internal/cluster/downing"
)

// The tests in this file play faults in which the sides of a partition disagree about who takes part.
// The storms meet each only once in thousands of seeds.

// startWithLog starts a cluster with the verdict log, and from then on fails if there are two.
func startWithLog(w *World, size int, fastFailover bool) {
	w.Downing = settings(downing.Settings{Strategy: downing.LeaseMajority{AcquireDelay: 2 * time.Second}})
	w.fastFailover = func(int) bool { return fastFailover }
	w.Start(size)
	w.Eventually(time.Minute, Converged)
	w.Run(w.between(2*time.Second, 3*time.Second))
	w.watchClusters()
}

// serving is the goal that a node serves.
func serving(n *node) func(*World) error {
	return func(w *World) error {
		if !w.serves(n) {
			return fmt.Errorf("%s does not serve", n.id)
		}
		return nil
	}
}

// The others must not drop a leaver that may still write a verdict on them, because they would not pause for it.
func TestLeaverThatIsCutOffDoesNotOutvoteMembersThatServe(t *testing.T) {
	storms(t, Seeds(10), func(w *World) {
		startWithLog(w, 3, false)
		w.leave(w.nodes[2])
		w.Run(20 * time.Millisecond)
		w.Partition(time.Minute, []int{0, 1}, []int{2})
		w.cutStore(time.Minute, w.nodes[:2]...)
		w.Run(time.Minute)
	})
}

// A joiner is promoted during a leave, and the leaver then admits the leader's successor.
func TestLeaverThatMissesAPromotionStartsNoSecondCluster(t *testing.T) {
	storms(t, Seeds(30), func(w *World) {
		startWithLog(w, 2, true)
		leader, leaver := w.nodes[0], w.nodes[1]
		w.leave(leaver)
		w.add()
		joiner := w.nodes[2]
		w.upon(promoted, joiner, func(_, _ *node) {
			d := w.newDivide([]*node{leader, joiner}, []*node{leaver})
			w.later(100*time.Millisecond, func() { d.restart(leader.place, 1) })
		})
		w.Run(time.Minute)
	})
}

// A member starts over, is admitted again long after, and loses the older members a second time.
func TestMemberCanStartOverTwice(t *testing.T) {
	storms(t, Seeds(10), func(w *World) {
		startWithLog(w, 2, false)
		leader, elder := w.nodes[0], w.nodes[1]
		w.add()
		joiner := w.nodes[2]
		w.upon(promoted, joiner, func(_, _ *node) { w.end(elder, "killed") })
		w.upon(cameUp, joiner, func(_, _ *node) { leader.pausedUntil = w.now.Add(40 * time.Second) })
		isMember := func(want bool) func(*World) error {
			return func(w *World) error {
				if joiner.isMember() != want {
					return fmt.Errorf("%s is a member: %v, want %v", joiner.id, !want, want)
				}
				return nil
			}
		}
		w.Run(5 * time.Second)
		w.Eventually(30*time.Second, isMember(false))
		w.Eventually(time.Minute, isMember(true))
		w.end(leader, "killed")
		w.Eventually(time.Minute, isMember(false))
	})
}

// Each side of a partition wins and promotes a joiner, because the store loses the first verdict at once.
func TestJoinersDoNotOutliveALostVerdictOnBothSides(t *testing.T) {
	storms(t, Seeds(20), func(w *World) {
		startWithLog(w, 2, false)
		lower, higher := w.nodes[0], w.nodes[1]
		d := w.newDivide([]*node{lower}, []*node{higher})
		w.Run(5 * time.Second)
		d.join(0)
		joiner := d.join(1)
		w.cutStore(time.Hour, lower)
		w.upon(named, lower, func(_, _ *node) {
			w.loseWrites(w.now)
			w.cutStore(5*time.Second, higher, joiner)
			lower.storeCutUntil = w.now
		})
		w.Run(2 * time.Minute)
		if w.store.lostUnreadAt.IsZero() {
			w.failf("the store has lost no verdict")
		}
	})
}
