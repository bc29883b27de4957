package inbox

import (
	"cmp"
	"slices"
	"time"

	"github.com/troupe-go/troupe/internal/basics/timing"
	"github.com/troupe-go/troupe/store"
)

// This file decides when timed messages run, relative to the others. It reads no clock.

// inOrder returns a page without the timed messages that might overtake an immediate one, which was
// sent before they were due and did not fit into the page.
func inOrder(page store.MessagePage) store.MessagePage {
	immediate := slices.IndexFunc(page.Messages, func(m store.Message) bool { return m.Due != 0 })
	if page.Next != 1 || immediate <= 0 {
		return page
	}
	lastSent := page.Messages[immediate-1].Sent
	early := slices.IndexFunc(page.Messages[immediate:], func(m store.Message) bool { return lastSent <= dueSince(&m) })
	if early >= 0 {
		page.Messages = page.Messages[:immediate+early]
	}
	return page
}

// A span is an amount of time that had passed by end. Both are in microseconds.
type span struct{ length, end int64 }

// after returns how much of s can lie after t.
func (s span) after(t int64) int64 { return max(min(s.length, s.end-t), 0) }

// A lostTime is the time that an entity's inbox has spent on failed attempts and on waiting for
// their retries. Time that healthy messages take does not count, nor does time without an owner.
type lostTime struct {
	id      int64 // of the message that failed last
	last    span  // on that message, up to its next attempt
	earlier span  // on the messages that it has waited for
	outage  bool  // that message waits for the end of one
}

// add returns l with an attempt of m that began at a time and has failed. m is as it was read, and
// the next message or attempt follows at retry.
func (l lostTime) add(m *store.Message, began, retry int64) lostTime {
	if m.ID != l.id {
		earlier := noteOf(m).earlier // of a former owner
		if total := l.earlier.length + l.last.length; total > earlier.length && dueSince(m) <= l.last.end {
			earlier = span{total, l.last.end}
		}
		l = lostTime{id: m.ID, last: span{retryTime(m.Attempts + 1).Microseconds(), began}, earlier: earlier}
	}
	l.last = span{l.last.length + retry - min(l.last.end, began), retry}
	return l
}

// exceeds reports whether something that is due at a time has lost, or would lose by waiting for the
// next attempt, more than the retries of one message. The first failing message gets all its attempts,
// however long they take, unless it waits for the end of an outage.
func (l lostTime) exceeds(due int64, attempts int) bool {
	limit := cmp.Or(retryTime(attempts), time.Second) // with one attempt, a few quick failures are no delay
	earlier := l.earlier.after(due)
	return (earlier > 0 || l.outage) && earlier+l.last.after(due) > limit.Microseconds()
}

// overdue returns the reminders among messages that must run ahead of the others, because failing
// messages have delayed them long enough.
func (l lostTime) overdue(messages []store.Message, attempts int, now int64) (reminders []store.Message) {
	for _, m := range messages {
		if m.Reminder != "" && m.Due <= now && l.exceeds(dueSince(&m), attempts) {
			reminders = append(reminders, m)
		}
	}
	return reminders
}

// retryTime returns the sum of the delays between a message's first attempts.
func retryTime(attempts int) (total time.Duration) {
	const doubling, atMost = 10, 1 << 20 // later delays are all the longest; atMost prevents an overflow
	for failures := 1; failures < min(attempts, doubling); failures++ {
		total += timing.Backoff(failures-1, firstRetry, longestRetry)
	}
	return total + time.Duration(min(max(attempts-doubling, 0), atMost))*longestRetry
}

// mayHideReminders reports whether delayed messages may have kept due reminders out of a page.
func mayHideReminders(page store.MessagePage, now int64) bool {
	return page.Next != 0 && page.Next <= now &&
		slices.ContainsFunc(page.Messages, func(m store.Message) bool { return m.Due != 0 && m.Reminder == "" })
}
