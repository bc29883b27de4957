package inboxstate

import (
	"fmt"
	"slices"

	"github.com/troupe-go/troupe/internal/entities/inbox/note"
)

// A poison message ends the process that handles it, for example by exhausting its memory. No failure
// is stored, so the message would end one host after another. Storing the start of every delivery
// would reveal it, but would cost every healthy message a write. So the search escalates:
//
//  1. A page that has outlived the loss of two nodes is suspected. Its messages are delivered one at
//     a time, and each start is stored first.
//  2. A message with an unfinished start may only have run beside the poison message of another
//     entity. So it next runs while its node delivers no other late message, which is any message
//     that is old enough to have been delivered by a lost node.
//  3. If those deliveries do not finish either, it becomes a dead letter.

// A searchState is the stage of an inbox's search for a poison message.
type searchState uint8

const (
	unsuspected searchState = iota // an old message or an unfinished start leads to isolating
	isolating                      // the suspects are delivered one at a time; without any, it is cleared
	// Only an unfinished start leads from cleared back to isolating. The lost hosts had not got past
	// the first page, so the rest of an old backlog is delivered at full speed.
	cleared
)

// maxExclusiveStarts is how many exclusive deliveries a message gets, if its attempts allow.
const maxExclusiveStarts = 2

// A LateStep is what a round does with a page that has late messages.
type LateStep uint8

// The steps, by rising suspicion.
const (
	DeliverPage        LateStep = iota // no message is suspected
	DeliverSuspect                     // store the suspect's start, and deliver only that message
	DeliverExclusively                 // likewise, while the node delivers no other late message
	GiveUpSuspect                      // make the suspect a dead letter
)

// A LatePlan is a [LateStep] with its parameters.
type LatePlan struct {
	Step    LateStep
	Suspect note.Decoded // with the attempts and the note to store
	Cause   string       // the error of the dead letter, with GiveUpSuspect
}

// PlanLate decides how to deliver a page that has late messages. Those that were due before
// suspectBefore have outlived two nodes. self is the UID of this node.
func (h *History) PlanLate(page []note.Decoded, suspectBefore int64, self uint64, l Limits) LatePlan {
	suspect, found := h.nextSuspect(page, suspectBefore)
	if !found {
		return LatePlan{Step: DeliverPage}
	}
	p, n := LatePlan{Step: DeliverSuspect, Suspect: suspect}, suspect.Note()
	lostHosts := n.Starts
	if n.Node == self { // this node is alive, so its own last delivery has ended
		lostHosts--
	}
	if lostHosts > min(max(l.attempts-1, 1), maxExclusiveStarts) {
		// A host that was partitioned, frozen or killed leaves the same note as one that has crashed,
		// so the text must not claim a crash.
		p.Step = GiveUpSuspect
		p.Cause = fmt.Sprintf("the entity's host was lost during each of the last %d deliveries of this message, which may be the cause", lostHosts)
		p.Suspect = suspect.With(suspect.Attempts+lostHosts, n)
		return p
	}
	if lostHosts > 0 {
		p.Step = DeliverExclusively
	}
	n.Starts, n.Node = lostHosts+1, self
	p.Suspect = suspect.With(suspect.Attempts, n)
	return p
}

// nextSuspect advances the search, and returns the first suspect in a page.
func (h *History) nextSuspect(page []note.Decoded, suspectBefore int64) (_ note.Decoded, found bool) {
	raisesSuspicion := func(m note.Decoded) bool {
		return m.Note().Starts > 0 || h.search == unsuspected && m.DueSince() < suspectBefore
	}
	if h.search != isolating {
		if !slices.ContainsFunc(page, raisesSuspicion) {
			return note.Decoded{}, false
		}
		h.search = isolating
		for _, m := range page {
			h.suspects = append(h.suspects, m.ID)
		}
	}
	at := slices.IndexFunc(page, func(m note.Decoded) bool { return slices.Contains(h.suspects, m.ID) })
	if at < 0 {
		h.search, h.suspects = cleared, nil
		return note.Decoded{}, false
	}
	return page[at], true
}

// Survived takes the outcome of a round that has tried to store a suspect's start. A success or a
// stored failure removes that start, but after a stalled round it may still be there.
func (h *History) Survived(id int64, o Outcome) {
	if o.Result == Stalled {
		h.staleStart = id
	}
}

// StaleStart returns the ID of a message whose start may still be stored although this node has
// survived its delivery, or 0. The next round must first remove that start, even if the entity has
// moved, because the next host would count it against the message.
func (h *History) StaleStart() int64 { return h.staleStart }

// StartRemoved records that the store no longer has the stale start.
func (h *History) StartRemoved() { h.staleStart = 0 }

// WithoutStarts returns m with a note that has no unfinished starts, and reports whether it had any.
func WithoutStarts(m note.Decoded) (_ note.Decoded, changed bool) {
	n := m.Note()
	changed = n.Starts > 0
	n.Starts, n.Node = 0, 0
	return m.With(m.Attempts, n), changed
}
