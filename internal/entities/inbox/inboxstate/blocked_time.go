package inboxstate

import (
	"time"

	"github.com/troupe-go/troupe/internal/entities/inbox/note"
)

// A blockedTime is the time that an inbox has spent on failed attempts and on the delays after them.
// It decides when a reminder has waited long enough. The reminder's age would not do for that: time
// that healthy messages take, or time without an owner, is no reason to change the order.
type blockedTime struct {
	id       int64     // of the message that has failed last
	last     note.Span // spent on that message, up to its next attempt
	earlier  note.Span // spent on the failing messages behind which that message has waited
	inOutage bool      // that message is retried until an outage ends, by default for up to a day
}

// add returns b with a failed attempt of m, which is as it was read. The attempt has blocked the
// inbox from began until resumes.
func (b blockedTime) add(m note.Decoded, began, resumes int64) blockedTime {
	if m.ID != b.id {
		b = b.followedBy(m, began)
	}
	from := min(b.last.End, began)
	b.last = note.Span{Length: b.last.Length + resumes - from, End: resumes}
	return b
}

// followedBy starts the account of a message that has not failed on this node before. What a former
// host has spent follows from the message's note and its number of attempts.
func (b blockedTime) followedBy(m note.Decoded, began int64) blockedTime {
	earlier := m.Note().Blocked
	total := b.earlier.Length + b.last.Length
	hasWaited := m.DueSince() <= b.last.End // otherwise the inbox had recovered in between
	if hasWaited && total > earlier.Length {
		earlier = note.Span{Length: total, End: b.last.End}
	}
	own := note.Span{Length: retryTime(m.Attempts + 1).Microseconds(), End: began}
	return blockedTime{id: m.ID, last: own, earlier: earlier}
}

// exceeds reports whether a reminder that is due at a time will have been blocked for longer than
// limit by the next attempt. The first failing message gets all its attempts, however long they
// take, unless it waits for the end of an outage.
func (b blockedTime) exceeds(due int64, limit time.Duration) bool {
	earlier := partAfter(b.earlier, due)
	if earlier == 0 && !b.inOutage {
		return false
	}
	return earlier+partAfter(b.last, due) > limit.Microseconds()
}

// partAfter returns how much of a span can lie after t.
func partAfter(s note.Span, t int64) int64 { return max(min(s.Length, s.End-t), 0) }
