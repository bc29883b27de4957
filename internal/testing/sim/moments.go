package sim

import (
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
)

// A moment is a step of the protocol that a fault can wait for. The windows in which a cluster could
// split are short, and faults at random times rarely meet them.
type moment uint8

const (
	joined   moment = iota // the subject has been welcomed
	promoted               // another member sees the subject Up
	cameUp                 // the subject sees itself Up
	named                  // a verdict on the subject has been written
	fenced                 // the subject's liveness lease has been taken
	moments                // their number
)

// A trigger is a fault that waits for a moment.
type trigger struct {
	subject *node // nil for any
	fire    func(by, subject *node)
}

// upon plans the rest of the current fault for the next such moment, unless the world heals first.
// by is the node that has made the step.
func (w *World) upon(m moment, subject *node, do func(by, subject *node)) {
	dice := w.dice
	w.triggers[m] = append(w.triggers[m], trigger{subject, func(by, subject *node) {
		w.dice = dice
		w.later(0, func() { do(by, subject) })
		w.dice = w.rand
	}})
}

// later plans the rest of the current fault, with that fault's dice, unless the world heals first.
func (w *World) later(d time.Duration, do func()) {
	dice := w.dice
	w.after(d, func() {
		if w.healed.Equal(birth) {
			w.dice = dice
			do()
			w.dice = w.rand
		}
	})
}

// reach fires the triggers that wait for a moment.
func (w *World) reach(m moment, by, subject *node) {
	waiting := w.triggers[m]
	w.triggers[m] = nil
	for _, t := range waiting {
		if t.subject == nil || t.subject == subject {
			t.fire(by, subject)
		} else {
			w.triggers[m] = append(w.triggers[m], t)
		}
	}
}

// reachStatus fires the triggers that wait for the status in which a node now sees a member.
func (w *World) reachStatus(n *node, m member.Member) {
	switch subject := w.process(m.ID); {
	case subject == nil:
	case m.Status == member.Joining && subject == n:
		w.reach(joined, n, n)
	case m.Status == member.Up && subject == n:
		w.reach(cameUp, n, n)
	case m.Status == member.Up:
		w.reach(promoted, n, subject)
	}
}

// soon draws a time up to most. Each order of magnitude below that is about as likely as the others.
func (w *World) soon(most time.Duration) time.Duration {
	return w.between(0, most>>(2*w.dice.IntN(5)))
}

// maybe reports true one time in n.
func (w *World) maybe(n int) bool { return w.dice.IntN(n) == 0 }
