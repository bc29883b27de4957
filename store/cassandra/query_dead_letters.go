package cassandra

import (
	"bytes"
	"cmp"
	"context"
	"errors"

	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/cassandra/internal/cql"
	"github.com/troupe-go/troupe/store/cassandra/internal/hint"
	"github.com/troupe-go/troupe/store/driver"
)

// deadLetters keeps each dead letter in its recipient's partition, so that one transaction moves it.
type deadLetters struct {
	entities *entities
	settler  *settler
}

// RecordFailure implements [driver.Inbox].
func (d deadLetters) RecordFailure(ctx context.Context, cluster string, failed driver.Message, isDead bool, next int64) error {
	return d.entities.change(ctx, d.entities.recipient(cluster, failed.Type, failed.Entity), func(t *mutation) error {
		if isDead {
			return d.giveUp(ctx, t, failed, next)
		}
		kind := queueOf(failed.Position)
		m, err := d.entities.message(ctx, t.partition, kind, failed.Position, t.db.Quorum)
		if m != nil {
			m.body.Attempts, m.body.Error = failed.Attempts, []byte(failed.Error)
			t.rewrite(kind, *m)
		}
		return err
	})
}

func (d deadLetters) giveUp(ctx context.Context, t *mutation, failed driver.Message, next int64) error {
	m, err := d.entities.take(ctx, t, queueOf(failed.Position), failed.Position)
	if m == nil {
		return err
	}
	letter := m.body
	if next != 0 {
		t.repeat(letter, next)
	}
	if letter.Repeat != "" {
		if err := d.dropEarlier(ctx, t, letter); err != nil {
			return err
		}
	}
	letter.Attempts, letter.Error = failed.Attempts, []byte(failed.Error)
	letter.ID, err = d.nextID(ctx, t.Ring.Cluster)
	t.addDead(letter)
	return err
}

// dropEarlier drops the dead letters of the same repeating reminder.
func (d deadLetters) dropEarlier(ctx context.Context, t *mutation, letter message) error {
	if err := d.entities.extend(ctx, t, dead, endKey); err != nil {
		return err
	}
	for _, e := range t.queues[dead].entries {
		if e.Reminder != letter.Reminder || e.Size != len(letter.Data) {
			continue
		}
		old, err := d.entities.message(ctx, t.partition, dead, e.position(), t.db.Quorum)
		if err != nil {
			return err
		}
		if old != nil && old.body.Repeat != "" && bytes.Equal(old.body.Data, letter.Data) {
			t.drop(dead, e.position())
		}
	}
	return nil
}

// nextID counts, because operators type these IDs and JavaScript must be able to hold them.
func (d deadLetters) nextID(ctx context.Context, cluster string) (int64, error) {
	counter := d.entities.db.partition("dead letters", driver.TypeID{Cluster: cluster}, "")
	release, err := d.settler.relay.turns.Take(ctx, counter.Partition)
	if err != nil {
		return 0, err
	}
	defer release()
	v, err := cql.Update(ctx, counter.Partition, func(last *int64) ([]cql.Statement, error) {
		*last++
		return nil, nil
	})
	return v.Header, err
}

// DeadLetters implements [driver.Inbox].
func (d deadLetters) DeadLetters(ctx context.Context, cluster string, after int64, limit int) ([]driver.Message, error) {
	return d.settler.messages(ctx, cluster, []string{hint.DeadClass}, hint.Where(`due = 0 AND id > ?`, after), limit)
}

// CountDeadLetters implements [driver.Inbox]. After a failure, a count may be too high for a while.
func (d deadLetters) CountDeadLetters(ctx context.Context, cluster string) (map[string]int, error) {
	counts := map[string]int{}
	var seen hint.Distinct
	return counts, d.entities.hints.Scan(ctx, cluster, []string{hint.DeadClass}, hint.Where(`due = 0`), 20*driver.MaxPage, func(found []hint.Hint) (bool, error) {
		for _, h := range seen.Filter(d.settler.weed(ctx, found)) {
			counts[h.Type]++
		}
		return true, nil
	})
}

// RemoveDeadLetter implements [driver.Inbox].
func (d deadLetters) RemoveDeadLetter(ctx context.Context, cluster string, id int64, retry bool, now int64) (existed bool, err error) {
	found, err := d.settler.messages(ctx, cluster, []string{hint.DeadClass}, hint.Where(`due = 0 AND id = ?`, id), 1)
	if err != nil || len(found) == 0 {
		return false, err
	}
	l := found[0]
	err = d.entities.change(ctx, d.entities.recipient(cluster, l.Type, l.Entity), func(t *mutation) error {
		m, err := d.entities.take(ctx, t, dead, driver.Position{ID: id})
		existed = m != nil
		if existed && retry {
			t.add(newMessage(driver.Message{Type: l.Type, Entity: l.Entity, Sent: now, Key: l.Key, Metadata: l.Metadata, Data: l.Data}))
		}
		return err
	})
	return existed && err == nil, err
}

// EraseDeadLetters implements [driver.Inbox].
func (d deadLetters) EraseDeadLetters(ctx context.Context, r driver.TypeID, id string) error {
	p := d.entities.partition(r, store.EntityKey(id))
	e, err := d.entities.read(ctx, p, p.db.Quorum) // spares most entities the serial read
	for more := e.count(dead) > 0; more && err == nil; {
		err = d.entities.change(ctx, p, func(t *mutation) error {
			if err := d.entities.extend(ctx, t, dead, endKey); err != nil {
				return err
			}
			letters := t.queues[dead].entries
			more = len(letters) > driver.MaxPage
			for _, letter := range letters[:min(len(letters), driver.MaxPage)] {
				t.drop(dead, letter.position())
			}
			return nil
		})
	}
	return err
}

// RetryReminder implements [driver.Inbox].
func (d deadLetters) RetryReminder(ctx context.Context, cluster string, letter int64, m driver.Message, due int64) (found bool, err error) {
	errGone := errors.New("the reminder or its dead letter is gone")
	err = d.entities.change(ctx, d.entities.recipient(cluster, m.Type, m.Entity), func(t *mutation) error {
		if l, err := d.entities.take(ctx, t, dead, driver.Position{ID: letter}); l == nil {
			return cmp.Or(err, errGone)
		}
		reminder, err := d.entities.take(ctx, t, timed, m.Position)
		if reminder == nil {
			return cmp.Or(err, errGone)
		}
		if due != 0 {
			reminder.body.Due, reminder.body.Attempts, reminder.body.Error = due, 0, []byte(m.Error)
			t.add(reminder.body)
		}
		return err
	})
	if errors.Is(err, errGone) {
		return false, nil
	}
	return err == nil, err
}
