package sim

import (
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
)

// This file checks that no node serves once its work may have started elsewhere.

// takeover is the right of a node to start what another one hosted.
type takeover struct {
	by *node
	at time.Time
}

// plansTakeover notes that a node has seen another one removed, so that after a
// margin, or at once if that one is known to have ended, it may start what
// that one hosted.
func (w *World) plansTakeover(by *node, was member.Member) {
	from := w.process(was.ID)
	if from == nil || from == by || was.DataCenter != by.view.DataCenter {
		return
	}
	by.planned[was.ID] = by.gone.Until(was.ID)
	at := by.global(by.gone.Until(was.ID))
	w.after(at.Sub(w.now), func() {
		if w.dirty && !by.view.Ended(was.ID) { // Only a margin depends on the weather.
			return
		}
		w.sometimes("a node may take over from another")
		from.taken = append(from.taken, takeover{by, w.now})
		w.checkServing(from)
	})
}

// advanceTakeovers plans those takeovers again whose margins have turned out to end earlier.
func (w *World) advanceTakeovers(by *node) {
	for _, d := range by.gone.Gone() {
		if d.Until.Before(by.planned[d.ID]) {
			w.sometimes("a margin ends earlier")
			w.plansTakeover(by, d.Member)
		}
	}
}

// margin is how long a downed member's work rests, as the shell has it.
func (w *World) margin(place int) func(members int) time.Duration { return w.Downing(place).Margin }

// longestMargin is how long a node that is cut off may take to miss the others and to give up.
func (w *World) longestMargin() time.Duration { return w.margin(0)(len(w.nodes)) * 3 / 2 }

// tolerated is the weather in which nobody ever serves beside its successor. In
// worse weather who is heard of changes so late and so differently that only
// the store keeps the two apart, and [exclusionLimit] bounds how long both are there.
func (w Weather) tolerated() bool { return w.Drop <= 0.05 && w.Tail == 0 }

// checkServing fails if a node serves after its fence, or beside a node that has taken over from it.
// The first must hold on any network.
func (w *World) checkServing(n *node) {
	if !n.lease.fenced && len(n.taken) == 0 || !w.serves(n) {
		return
	}
	reliesOnLostGrant := w.now.Before(n.lostGrantUntil) // It cannot know that the store has lost its lease.
	if reliesOnLostGrant && n.lease.fenced {
		return
	}
	// A witness on the losing side of such an overlap may fence a node by a verdict that no longer counts.
	verdictIsLost := !w.store.lostUnreadAt.IsZero() && !w.store.names(n.view.Cluster, n.id)
	if n.lease.fenced && !verdictIsLost && !w.mayOverlap(exclusionLimit, n) {
		w.failf("%s serves, although it was evicted", n.id)
	}
	for _, t := range n.taken {
		sameCluster := t.by.view.Cluster == n.view.Cluster // A joiner may have gone to another one.
		if sameCluster && w.serves(t.by) && !w.mayOverlap(w.longestMargin(), n, t.by) {
			w.failf("%s serves, and so does %s, which has taken over from it at %v", n.id, t.by.id, t.at.Sub(birth))
		}
	}
}

// mayOverlap reports whether the nodes may not yet know that the store has lost a verdict or a fence
// that a running member had not read. Two sides can both win until they read the log again.
func (w *World) mayOverlap(limit time.Duration, nodes ...*node) bool {
	return !w.store.lostUnreadAt.IsZero() && w.now.Sub(w.lastHindered(nodes)) < limit
}

// checkFence fails if a node's lease is taken although no verdict has named it. The members would
// keep a node that can never act again.
func (w *World) checkFence(n *node) {
	if !w.named[n.id] {
		w.failf("%s is evicted, although the log has never named it", n.id)
	}
	w.checkServing(n)
}
