package store

import "context"

// A ReminderCanceller is a [Journal] that is no [Inbox], but may hold reminders from a time when it was one.
type ReminderCanceller interface {
	// CancelsReminders reports whether an entity that was loaded before the call may have reminders. Commit then
	// accepts a [Mail] that has only Cancels. It does not block.
	CancelsReminders() bool
}

// Reminders is an [Inbox] that can also list its messages, and move or delete a reminder outside
// its entity's commit. Without it, a failing reminder delays its entity's other messages.
//
// Pages are limited as in [State.List].
type Reminders interface {
	// Messages returns a page of the cluster's messages that follow after, ordered by Due and ID.
	Messages(ctx context.Context, cluster string, after Position, limit int) ([]Message, error)
	// Reminders returns a page of an entity's reminders, ordered by name, starting at from.
	Reminders(ctx context.Context, r Ring, entity, from string, limit int) ([]Message, error)
	// PostponeReminder stores the Attempts and Error of a reminder, if it still exists, and makes it
	// due at a later time.
	PostponeReminder(ctx context.Context, cluster string, m Message, due int64) error
	// DeleteReminder deletes the named reminder and reports whether it existed.
	DeleteReminder(ctx context.Context, r Ring, entity, name string) (bool, error)
}

// A ReminderRetrier is a [Reminders] that can retry the dead letter of a reminder as that reminder, so that a
// cancellation still stops it. Without it, the dead letter is retried as a plain message.
type ReminderRetrier interface {
	// RetryReminder deletes a dead letter, and gives a reminder of the same entity its Error, no Attempts and a due
	// time that may be earlier than before. Its ID may change. If due is 0, the reminder is deleted instead.
	// RetryReminder changes nothing and returns false unless both exist. A wrapper whose underlying store lacks the
	// method returns [errors.ErrUnsupported].
	RetryReminder(ctx context.Context, cluster string, letter int64, reminder Message, due int64) (bool, error)
}
