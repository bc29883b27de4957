package inboxstate

import (
	"cmp"
	"time"

	"github.com/troupe-go/troupe/internal/entities/inbox/note"
)

// A History is the part of a [Machine] that its rounds use: what they have learned about the inbox's
// failures. For a healthy inbox it stays zero, and every page is delivered as it was read.
//
// It keeps these invariants:
//
//  1. Only the message that has blocked the inbox last has unwritten attempts, and at most
//     maxUnwritten. The next attempt that is written includes them.
//  2. A round of overdue reminders does not bring the retry of a failing message forward.
//  3. There are suspects exactly while the search for a poison message is in the state isolating.
type History struct {
	blocked   blockedTime
	unwritten int // failed attempts of the message blocked.id that the store does not have

	// While overdue reminders run between two attempts of a message, these keep that message's delay
	// and its error. See order.go.
	retryAt    time.Time
	retryCause error

	// These belong to the search for a message that crashes its process. See poison.go.
	search     searchState
	suspects   []int64 // message IDs
	staleStart int64   // see StaleStart
}

// Fail is [Decide] for a message of this inbox, and records the decision. A reminder leaves no
// record, so if it cannot be postponed after all, the caller may ask again without CanPostpone.
func (h *History) Fail(m note.Decoded, f Failure, l Limits, now time.Time, jitter float64) Decision {
	if m.Reminder != "" {
		return Decide(m, f, l, now, jitter)
	}
	if m.ID == h.blocked.id {
		f.unwritten = h.unwritten
	}
	d := Decide(m, f, l, now, jitter)
	if d.Action == Wait {
		return d
	}
	h.unwritten = 0
	if !d.Write {
		h.unwritten = f.unwritten + 1
	}
	at := now.UnixMicro()
	h.blocked = h.blocked.add(m, cmp.Or(f.Began, at), at+d.Delay.Microseconds())
	if f.isTemporary(m) && l.outage > 0 {
		h.blocked.inOutage = true
	}
	d.Note.Blocked = h.blocked.earlier // so that a move does not restart the reminders' waiting time
	return d
}
