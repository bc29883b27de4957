package store

import (
	"bytes"
	"cmp"
	"context"
	"slices"

	"github.com/troupe-go/troupe/internal/basics/sorting"
	"github.com/troupe-go/troupe/store/driver"
)

// memoryPage returns copies of the first messages in an order.
func memoryPage(all []*driver.Message, limit int, order func(a, b *driver.Message) int) (page []driver.Message) {
	sorting.Func(all, order)
	for size := 0; len(page) < min(limit, len(all)) && size < driver.PageBytes; {
		m := *all[len(page)]
		m.Data = bytes.Clone(m.Data)
		page, size = append(page, m), size+len(m.Data)
	}
	return page
}

// Messages implements [driver.Inbox].
func (m *Memory) Messages(ctx context.Context, cluster string, after driver.Position, limit int) ([]driver.Message, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	var found []*driver.Message
	for q, messages := range m.inbox.queues {
		for i := 0; q.ring.Cluster == cluster && i < len(messages); i++ {
			if messages[i].Compare(after) > 0 {
				found = append(found, &messages[i])
			}
		}
	}
	return memoryPage(found, limit, func(a, b *driver.Message) int { return a.Compare(b.Position) }), ended(ctx)
}

// Reminders implements [driver.Inbox].
func (m *Memory) Reminders(ctx context.Context, r driver.TypeID, entity, from string, limit int) ([]driver.Message, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	var found []*driver.Message
	_, timed := m.inbox.split(r, entity)
	for i := range timed {
		if name := timed[i].Reminder; name != "" && name >= from {
			found = append(found, &timed[i])
		}
	}
	return memoryPage(found, limit, func(a, b *driver.Message) int { return cmp.Compare(a.Reminder, b.Reminder) }), ended(ctx)
}

// PostponeReminder implements [driver.Inbox].
func (m *Memory) PostponeReminder(ctx context.Context, cluster string, failed driver.Message, due int64) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	in, q := &m.inbox, recipient(cluster, failed)
	if _, pending := in.find(q, failed.Position); !pending || ctx.Err() != nil {
		return ended(ctx)
	}
	in.apply(q, driver.Mail{Acks: []driver.Ack{{Position: failed.Position, Next: due}}})
	at, _ := in.find(q, driver.Position{Due: due, ID: failed.ID})
	in.queues[q][at].Attempts, in.queues[q][at].Error = failed.Attempts, failed.Error
	return nil
}

// DeleteReminder implements [driver.Inbox].
func (m *Memory) DeleteReminder(ctx context.Context, r driver.TypeID, entity, name string) (bool, error) {
	if err := cmp.Or(driver.CheckReminder(name), ended(ctx)); err != nil {
		return false, err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	q := streamID{r, EntityKey(entity)}
	before := len(m.inbox.queues[q])
	m.inbox.apply(q, driver.Mail{Cancels: []string{name}})
	return len(m.inbox.queues[q]) < before, nil
}

// RetryReminder implements [driver.Inbox].
func (m *Memory) RetryReminder(ctx context.Context, cluster string, letter int64, reminder driver.Message, due int64) (bool, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	in, q := &m.inbox, recipient(cluster, reminder)
	dead := slices.IndexFunc(in.dead[q], func(l driver.Message) bool { return l.ID == letter })
	if _, pending := in.find(q, reminder.Position); !pending || dead < 0 || ctx.Err() != nil {
		return false, ended(ctx)
	}
	in.removeDead(q, dead)
	in.apply(q, driver.Mail{Acks: []driver.Ack{{Position: reminder.Position, Next: due}}})
	if at, kept := in.find(q, driver.Position{Due: due, ID: reminder.ID}); kept {
		in.queues[q][at].Error = reminder.Error
	}
	return true, nil
}
