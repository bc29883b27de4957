package inboxstate

import (
	"slices"
	"time"

	"github.com/troupe-go/troupe/internal/entities/inbox/note"
)

// A timed message runs after the immediate messages that were sent before it was due. For example,
// a payment that has arrived in time is handled before the reminder that would cancel its order.
//
// There is one exception. A series of failing messages could delay a reminder without limit. Once
// they have blocked it for Limits.reminderDelay, the reminder is overdue, and runs ahead of them.

// A Page is a driver.MessagePage whose messages are decoded: the first due messages of an inbox.
type Page struct {
	Messages []note.Decoded // the immediate ones first
	Next     int64          // when the first message beyond them is due; it may be Never or AtOnce
}

// A Step is what a round does with the page that it has read.
type Step uint8

// The steps.
const (
	DeliverInOrder Step = iota // deliver the messages in their normal order
	DeliverOverdue             // deliver only the overdue reminders
	ResumeDelay                // deliver nothing: the reminders have run, and the retry is not yet due
)

// A Plan is a [Step] with its parameters.
type Plan struct {
	Step    Step
	Page    Page    // what to deliver
	Outcome Outcome // of the round, with ResumeDelay
}

// Plan decides what a round delivers, given its page and the inbox's overdue reminders.
func (h *History) Plan(page Page, overdue []note.Decoded, now time.Time) Plan {
	retryIsDue := !h.retryAt.After(now)
	outageMayBeOver := h.blocked.inOutage && retryIsDue // one more attempt may save the normal order
	switch {
	case len(overdue) > 0 && !outageMayBeOver:
		return Plan{Step: DeliverOverdue, Page: Page{Messages: overdue, Next: AtOnce}}
	case !retryIsDue:
		return Plan{Step: ResumeDelay, Outcome: Outcome{Result: Blocked, Delay: h.retryAt.Sub(now), Problem: h.retryCause}}
	}
	return Plan{Step: DeliverInOrder, Page: inOrder(page)}
}

// YieldToReminders takes the outcome of a round that is Blocked while reminders are overdue. It
// returns one that starts the next round at once, and keeps the delay for [ResumeDelay].
func (h *History) YieldToReminders(blocked Outcome, now time.Time) Outcome {
	h.retryAt, h.retryCause = now.Add(blocked.Delay), blocked.Problem
	return Outcome{Result: Advanced, Next: AtOnce, Problem: blocked.Problem}
}

// MayHaveOverdue reports whether the inbox has been blocked long enough for any reminder to be overdue.
func (h *History) MayHaveOverdue(l Limits) bool { return h.blocked.exceeds(0, l.reminderDelay()) }

// Overdue returns the overdue reminders among messages.
func (h *History) Overdue(messages []note.Decoded, l Limits, now int64) (reminders []note.Decoded) {
	limit := l.reminderDelay()
	for _, m := range messages {
		if m.Reminder != "" && m.Due <= now && h.blocked.exceeds(m.DueSince(), limit) {
			reminders = append(reminders, m)
		}
	}
	return reminders
}

// MayHideReminders reports whether delayed messages may have kept due reminders out of a page. The
// two kinds share the page's room for timed messages.
func MayHideReminders(page Page, now int64) bool {
	isDelayed := func(m note.Decoded) bool { return m.Due != 0 && m.Reminder == "" }
	return !IsComplete(page, now) && slices.ContainsFunc(page.Messages, isDelayed)
}

// IsComplete reports whether a page has all of its inbox's due messages.
func IsComplete(page Page, now int64) bool {
	return page.Next == Never || page.Next > now
}

// inOrder returns a page without the timed messages that might overtake an immediate one.
//
// A page lists its immediate messages first. If some did not fit, those were sent after the last
// one that did. So only the timed messages that were due before that one was sent are safe.
func inOrder(page Page) Page {
	firstTimed := slices.IndexFunc(page.Messages, func(m note.Decoded) bool { return m.Due != 0 })
	if page.Next != AtOnce || firstTimed <= 0 {
		return page
	}
	lastSent := page.Messages[firstTimed-1].Sent
	safe := slices.IndexFunc(page.Messages[firstTimed:], func(m note.Decoded) bool { return lastSent <= m.DueSince() })
	if safe >= 0 {
		page.Messages = page.Messages[:firstTimed+safe]
	}
	return page
}
