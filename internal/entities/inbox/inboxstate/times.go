package inboxstate

import (
	"cmp"

	"github.com/troupe-go/troupe/internal/entities/inbox/note"
	storedriver "github.com/troupe-go/troupe/store/driver"
)

// Two special values for the time at which an inbox must be read. driver.MessagePage.Next uses the same.
const (
	Never  int64 = 0 // no message is known to be left
	AtOnce int64 = 1 // it precedes every real time
)

// Earliest returns the earlier of two times, either of which may be [Never].
func Earliest(a, b int64) int64 {
	if a == Never || b == Never {
		return max(a, b)
	}
	return min(a, b)
}

// Scheduled returns when a message was due before any retry postponed it, or 0 for an immediate one.
func Scheduled(m *storedriver.Message) int64 { return cmp.Or(note.Parse(m.Error).Scheduled, m.Due) }

// DueSince returns the time from which a message has been waiting, and from which its age counts.
// A message that was scheduled for a time in the past has waited only since it was sent.
func DueSince(m *storedriver.Message) int64 { return max(Scheduled(m), m.Sent) }
