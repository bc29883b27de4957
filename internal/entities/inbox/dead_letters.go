package inbox

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/entities/inbox/note"
	"github.com/troupe-go/troupe/store/driver"
)

// parked is the due time of a reminder that has become a dead letter and has no further occurrence. Its row stays, so
// that a commit of any release cancels or replaces it as usual. A retry makes that row due. The time is stored.
var parked = time.Date(8999, 1, 1, 0, 0, 0, 0, time.UTC).UnixMicro()

// Errors of an operator's changes.
const (
	ErrNoDeadLetter = actor.Error("deliver: no such dead letter")
	ErrNoReminder   = actor.Error("deliver: no such reminder")
	ErrNotFailing   = actor.Error("the entity has no failing message; a failing reminder can be cancelled")
)

// Failing returns the message for whose retries an entity's others wait, or [ErrNotFailing]. s may be nil.
func (s *Service) Failing(ctx context.Context, typ, entity string) (driver.Message, error) {
	if s == nil {
		return driver.Message{}, ErrNotFailing
	}
	page, err := receive(ctx, s.db, driver.TypeID{Cluster: s.cluster, Type: typ}, entity, now())
	at := slices.IndexFunc(page.Messages, func(m driver.Message) bool { return m.Reminder == "" && m.Attempts > 0 })
	if at < 0 {
		return driver.Message{}, cmp.Or[error](err, ErrNotFailing)
	}
	return page.Messages[at], nil
}

// SetAside makes a dead letter of an entity's failing message, unless that succeeds first. s may be nil.
func (s *Service) SetAside(ctx context.Context, typ, entity string) error {
	m, err := s.Failing(ctx, typ, entity)
	if err == nil && s.link.node != nil {
		err = s.link.start() // for the reply
	}
	if err != nil {
		return err
	}
	return s.giveUp(ctx, note.Decode(&m), Refused, "set aside by an operator: "+LastError(&m), 0)
}

// Remove retries or discards a dead letter. If its reminder was cancelled or replaced, a retry discards it and
// returns [ErrNoReminder].
func (s *Service) Remove(ctx context.Context, id int64, retry bool) error {
	page, err := s.db.DeadLetters(ctx, s.cluster, id-1, 1)
	if err != nil || len(page) == 0 || page[0].ID != id {
		return cmp.Or(err, fmt.Errorf("%w: %d", ErrNoDeadLetter, id))
	}
	l, err := s.examine(ctx, page[0])
	if err != nil {
		return err
	}
	return s.remove(ctx, l, retry)
}

// A letter is a dead letter, and the stored reminder with its name, if any.
type letter struct {
	note.Decoded
	reminder driver.Message
}

func (s *Service) examine(ctx context.Context, dead driver.Message) (letter, error) {
	l := letter{Decoded: note.Decode(&dead)}
	if dead.Reminder == "" {
		return l, nil
	}
	page, err := s.listReminders(ctx, dead.Type, dead.Entity, dead.Reminder, 1)
	if len(page) > 0 && page[0].Reminder == dead.Reminder {
		l.reminder = page[0]
	}
	return l, err
}

// tracked reports whether the letter's reminder was kept for a retry. Release 0.5.0 keeps none.
func (l *letter) tracked() bool { return l.Note().Scheduled != 0 }

// cancelled reports whether the letter is of a reminder that is known to be cancelled or replaced.
func (l *letter) cancelled() bool {
	r := &l.reminder
	if r.Reminder == "" {
		return l.tracked() || l.Repeat != ""
	}
	same := r.Sent == l.Sent && r.Repeat == l.Repeat && bytes.Equal(r.Data, l.Data)
	return !same || r.Repeat == "" && r.Due != parked
}

func (s *Service) remove(ctx context.Context, l letter, retry bool) error {
	if isRequest(l.Message) {
		return fmt.Errorf("%w: %d is a request, whose sender gets its failure", ErrNoDeadLetter, l.ID)
	}
	defer s.scanner.letters.Invalidate()
	changesReminder := l.tracked() && !l.cancelled() && (retry || l.reminder.Due == parked)
	if changesReminder {
		return s.removeWithReminder(ctx, l, retry)
	}
	if retry && hasAmbiguousKey(l.Message) {
		if err := s.resend(ctx, l.Message); err != nil {
			return err
		}
		retry = false
	}
	sent := s.sentOnRetry(l.Message)
	found, err := s.db.RemoveDeadLetter(ctx, s.cluster, l.ID, retry && !l.cancelled(), sent)
	switch {
	case err != nil:
		return err
	case !found:
		return fmt.Errorf("%w: %d", ErrNoDeadLetter, l.ID)
	case retry && l.cancelled():
		return fmt.Errorf("%w: %.80q was cancelled or replaced, so its dead letter is discarded", ErrNoReminder, l.Reminder)
	}
	return nil
}

func (s *Service) removeWithReminder(ctx context.Context, l letter, retry bool) error {
	var due int64
	if retry {
		due = max(now(), l.Due)
	}
	if l.Repeat != "" { // its next occurrence follows from that time
		l.reminder.Error = note.Note{Scheduled: l.Scheduled()}.String()
	} else {
		l.reminder.Error = note.Note{FirstID: cmp.Or(l.Note().FirstID, l.reminder.ID)}.String()
	}
	found, err := s.db.RetryReminder(ctx, s.cluster, l.ID, l.reminder, due)
	if err != nil || found {
		return err
	}
	return s.Remove(ctx, l.ID, retry) // one of the two has changed meanwhile
}
