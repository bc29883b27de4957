package inbox

import (
	"cmp"
	"time"

	"github.com/troupe-go/troupe/internal/entities/inbox/inboxstate"
	"github.com/troupe-go/troupe/internal/entities/inbox/note"
	"github.com/troupe-go/troupe/store/driver"
)

// Other packages read a stored message through these functions, because a retry changes its field
// Due, and its field Error holds a whole [note.Note].

// Scheduled returns when a message was first due, or 0 for an immediate one.
func Scheduled(m *driver.Message) int64 { return inboxstate.Scheduled(m) }

// LastError returns the error of a message's last attempt.
func LastError(m *driver.Message) string {
	if IsParked(m) {
		return "it is a dead letter, and runs only if that is retried"
	}
	return note.Parse(m.Error).Text
}

// GivenUp returns when a message became a dead letter or, if that was not recorded, when it was due.
func GivenUp(dead *driver.Message) time.Time {
	return time.UnixMicro(cmp.Or(note.Parse(dead.Error).GivenUp, inboxstate.DueSince(dead))).UTC()
}

// IsParked reports whether a reminder runs only if its dead letter is retried.
func IsParked(m *driver.Message) bool { return m.Due == parked }
