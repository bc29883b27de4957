package sim

import (
	"slices"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/cluster/downing"
	"github.com/troupe-go/troupe/internal/cluster/verdict"
)

// This file does for a simulated node what package sbrlease does for a real one. It has no priority
// lease, which only advises the smaller side to wait longer.

// askForTurn gives a side its turn. The smaller one waits from when the store works, and gives up
// after downing.AskWithin.
func (w *World) askForTurn(n *node, a downing.Acquire) {
	n.turns++
	turn, delay := n.turns, max(0, n.global(a.At).Sub(w.now))
	outage := max(0, w.storeBackAt(n).Sub(w.now)) + w.store.latency
	hasTurn := delay == 0 || a.Patient || outage < downing.AskWithin
	switch {
	case delay == 0:
	case hasTurn:
		delay += outage
	default:
		delay += downing.AskWithin
	}
	w.afterOn(n, delay, func() {
		if turn == n.turns {
			w.mindHold(n)
			w.carryOut(n, n.core.Turn(n.local(w.now), hasTurn))
		}
	})
}

// requestSlot carries out a request to the verdict log of the node's cluster.
func (w *World) requestSlot(n *node, r verdict.Request) {
	cluster, sent := n.view.Cluster, w.now
	answer := func(a verdict.Answer) {
		if a.State == verdict.Free && sent.After(n.foundFree.at) {
			n.foundFree = freeSlot{r.Slot, sent}
		}
		w.mindHold(n)
		w.carryOut(n, n.core.Answered(n.local(w.now), cluster, a))
	}
	execute := func() func() {
		if r.Entry != nil && w.store.slot(cluster, r.Slot) == nil {
			w.checkWithdrawn(n, r, sent)
			w.writeSlot(cluster, r.Slot, r.Entry)
		}
		a := verdict.Answer{Request: r, State: verdict.Free}
		if held := w.store.slot(cluster, r.Slot); held != nil {
			a.State, a.Held = verdict.Taken, *held
		}
		return func() { answer(a) }
	}
	var delay time.Duration
	if r.Entry != nil && len(r.Entry.Down) > 0 {
		delay = w.store.verdictDelay
	}
	w.callStore(n, delay, execute, func() { answer(verdict.Answer{Request: r}) })
}

// slot returns the entry of a slot, or nil if it is free.
func (s *store) slot(cluster member.ClusterID, number int) *verdict.Entry {
	return s.logs[cluster][number]
}

// names reports whether a slot of the cluster's log names a member.
func (s *store) names(cluster member.ClusterID, id member.ID) bool {
	for _, e := range s.logs[cluster] { // any order: it only searches
		if slices.Contains(e.Down, id) {
			return true
		}
	}
	return false
}

func (w *World) writeSlot(cluster member.ClusterID, number int, e *verdict.Entry) {
	if w.store.logs[cluster] == nil {
		w.store.logs[cluster] = map[int]*verdict.Entry{}
	}
	w.store.logs[cluster][number] = e
	w.notef("%s writes slot %d: %v", e.By, number, e.Down)
	if len(e.Down) == 0 {
		w.sometimes("a slot is closed")
	}
	for _, id := range e.Down {
		w.named[id] = true
		w.reach(named, w.incarnations[e.By], w.incarnations[id])
	}
	w.recordWrite(func() {
		delete(w.store.logs[cluster], number)
		w.notef("the store loses slot %d: %v", number, e.Down)
		for _, id := range e.Down {
			w.noteLoss(cluster, id)
		}
	})
}

// A freeSlot is a slot that a node has found free, and when it sent that request.
type freeSlot struct {
	number int
	at     time.Time
}

// checkWithdrawn fails if a verdict lands although its writer has since found the slot free, and has
// left it open. The writer no longer wanted the verdict then, which may now remove a healthy member.
func (w *World) checkWithdrawn(n *node, r verdict.Request, sent time.Time) {
	isWithdrawn := n.foundFree.number == r.Slot && n.foundFree.at.After(sent)
	if isWithdrawn && len(r.Entry.Down) > 0 && w.store.lostAt.IsZero() {
		w.failf("the verdict of %s on %v lands %v late, after it was withdrawn", n.id, r.Entry.Down, w.now.Sub(sent))
	}
}
