package inbox

import (
	"cmp"
	"time"

	"github.com/troupe-go/troupe/internal/entities/inbox/note"
	"github.com/troupe-go/troupe/store/driver"
)

// Other packages read a message that they have listed through these functions, because a retry changes its field
// Due, and its field Error holds a whole [note.Note]. A [Delivery] is already decoded.

// Scheduled returns when a message was first due, or 0 for an immediate one.
func Scheduled(m *driver.Message) int64 { return note.Decode(m).Scheduled() }

// LastError returns the error of a message's last attempt.
func LastError(m *driver.Message) string {
	if IsParked(m) {
		return "it is a dead letter, and runs only if that is retried"
	}
	return note.Decode(m).Note().Text
}

// GivenUp returns when a message became a dead letter or, if that was not recorded, when it was due.
func GivenUp(dead *driver.Message) time.Time {
	m := note.Decode(dead)
	return time.UnixMicro(cmp.Or(m.Note().GivenUp, m.DueSince())).UTC()
}

// IsParked reports whether a reminder runs only if its dead letter is retried.
func IsParked(m *driver.Message) bool { return m.Due == parked }
