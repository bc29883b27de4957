package inbox

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/sorting"
	"github.com/troupe-go/troupe/internal/entities/inbox/inboxstate"
	"github.com/troupe-go/troupe/internal/entities/inbox/note"
	"github.com/troupe-go/troupe/internal/storage/outage"
	"github.com/troupe-go/troupe/store/driver"
)

// A failingReminder is the reminder of a type that has failed last on this node, among those that have been
// failing for a while. A scan does not count it, because it is not due between its attempts.
type failingReminder struct {
	last atomic.Pointer[driver.Message]
}

// record takes a reminder, with its new note, that is postponed until due.
func (f *failingReminder) record(failed note.Decoded, due int64) {
	if now()-failed.DueSince() >= inboxstate.LongestRetry.Microseconds() {
		m := *failed.Message
		m.Due, m.Data = due, nil
		f.last.Store(&m)
	}
}

// forget takes a message that has succeeded or is given up.
func (f *failingReminder) forget(m *driver.Message) {
	if last := f.last.Load(); last != nil && last.Entity == m.Entity && last.Reminder == m.Reminder {
		f.last.CompareAndSwap(last, nil)
	}
}

// ReminderWaits reports at most one failing reminder of each type. One that was cancelled, or whose entity has moved, goes
// within a minute. s may be nil.
func (s *Service) ReminderWaits() (all []troupe.Wait) {
	if s == nil {
		return nil
	}
	for _, q := range s.queues.Range {
		if m := q.(*Queue).reminder.last.Load(); m != nil && now() < m.Due+inboxstate.LongestRetry.Microseconds() {
			all = append(all, reminderWait(m))
		}
	}
	sorting.Func(all, func(a, b troupe.Wait) int { return strings.Compare(a.Why, b.Why) })
	return all
}

// ReminderWaitsOf reads the first few reminders of an entity that are being retried. s may be nil.
func (s *Service) ReminderWaitsOf(ctx context.Context, typ, entity string) (all []troupe.Wait) {
	const atMost = 5
	if s == nil {
		return nil
	}
	// /why reports an outage of the store.
	page, _ := receive(ctx, s.db, driver.TypeID{Cluster: s.cluster, Type: typ}, entity, time.Now().Add(2*inboxstate.LongestRetry).UnixMicro())
	for _, m := range page.Messages {
		if m.Reminder != "" && m.Attempts > 0 && len(all) < atMost {
			all = append(all, reminderWait(&m))
		}
	}
	return all
}

func reminderWait(m *driver.Message) troupe.Wait {
	return troupe.Wait{
		About: member.About{Type: m.Type, ID: m.Entity, Actions: []string{"Cancel"}},
		What:  outage.WaitInbox, Since: time.UnixMicro(note.Decode(m).DueSince()),
		Why: fmt.Sprintf("the reminder %.80q of %.80q, of type %q, has failed %d times and is being retried: %.300q", m.Reminder, m.Entity, m.Type, m.Attempts, LastError(m)),
		Act: "mend the cause, or give it up with: troupe reminders cancel TYPE ID NAME",
	}
}
