//go:build acceptance

package cassandra_test

import (
	"context"
	"fmt"
	mathrand "math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	gocql "github.com/apache/cassandra-gocql-driver/v2"

	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

// sendTimers and remind are for entity a.
func (f *fixture) sendTimers(n int) {
	var timers []driver.Message
	for i := range n {
		timers = append(timers, delayed("a", "m", time.Now().Add(time.Hour).UnixMicro()+int64(i)*1000))
	}
	f.send(timers...)
}

func remind(due int64) driver.Mail {
	return driver.Mail{Cancels: []string{"r"}, Outbox: []driver.Message{reminder("a", "r", due)}}
}

// reminderAmongTimers counts the rows that a process without a cache reads to set, find, replace and delete a
// reminder. Another one sends a delayed message before each step.
func (k keyspace) reminderAmongTimers(t *testing.T) {
	f, ctx := newFixture(t, k.open(t)), t.Context()
	f.sendTimers(size(1000, 5000))
	var rows atomic.Int64
	owner := k.openWith(t, func(c *gocql.ClusterConfig) {
		c.QueryObserver = queryObserver(func(q gocql.ObservedQuery) {
			if slices.Contains(q.Values, any("a")) {
				rows.Add(int64(q.Rows))
			}
		})
	})
	middle := time.Now().Add(time.Hour).UnixMicro()
	for i, step := range []func() error{
		func() error { return owner.Commit(ctx, batch("w", 1, f.mail("a", remind(middle)))) },
		func() error { return mustExist(len(must(owner.Reminders(ctx, f.ring, "a", "r", 1))) == 1, nil) },
		func() error { return owner.Commit(ctx, batch("w", 2, f.mail("a", remind(middle+5)))) },
		func() error { return mustExist(owner.DeleteReminder(ctx, f.ring, "a", "r")) },
	} {
		f.sendTimers(1)
		rows.Store(0)
		f.equal(fmt.Sprint("step ", i), step(), nil)
		if rows.Load() > 12 {
			t.Errorf("step %d has read %d rows, want at most 12", i, rows.Load())
		}
	}
	f.equal("timers and name rows", []int{f.rows("a", "timer"), f.rows("a", "outbox")}, []int{size(1000, 5000) + 4, 0})
}

// dropNames removes what release 0.4.0 does not keep: the mark that the name rows are complete, and the rows.
func (f *fixture) dropNames(id string) {
	var mail string
	s := f.db.Session()
	must(0, s.Query(`SELECT DISTINCT mail FROM $keyspace.troupe_records`+ofEntity, f.ring.Cluster, id).Scan(&mail))
	must(0, s.Batch(gocql.UnloggedBatch).
		Query(s.Expand(`UPDATE $keyspace.troupe_records SET mail = ?`)+ofEntity+` IF mail = ?`, strings.Replace(mail, `"named":"g",`, "", 1), f.ring.Cluster, id, mail).
		Query(s.Expand(`DELETE FROM $keyspace.troupe_records`)+ofEntity+` AND part = 'outbox' AND key > ''`, f.ring.Cluster, id).Exec())
}

// namesAsInMemory compares random changes to the reminders among many timers, by two processes, with store.Memory.
func (k keyspace) namesAsInMemory(t *testing.T) {
	ctx, model := t.Context(), store.NewMemory()
	f, other := newFixture(t, k.open(t)), k.open(t)
	must(0, model.Claim(ctx, f.owner))
	change := func(db store.Store, step int64) string {
		random := mathrand.New(mathrand.NewPCG(3, uint64(step)))
		var mail driver.Mail
		for i := 0; step == 0 && i < 120; i++ {
			mail.Outbox = append(mail.Outbox, delayed("a", "m", 1e6+int64(i/40)*1e6+int64(i)))
		}
		for _, n := range random.Perm(12)[:3] {
			name := fmt.Sprint("r", n)
			mail.Cancels = append(mail.Cancels, name)
			if random.IntN(4) > 0 {
				mail.Outbox = append(mail.Outbox, reminder("a", name, 1000*(1+random.Int64N(4000))+500))
			}
		}
		if step%7 == 6 {
			mail.Acks = acks(must(db.Receive(ctx, f.ring, []string{"a"}, 500_000))[0].Messages)
		}
		must(0, db.Commit(ctx, batch("w", step+1, f.mail("a", mail))))
		var named []string
		for _, m := range must(db.Messages(ctx, f.ring.Cluster, driver.Position{}, 200*int(step%10/9))) {
			named = append(named, fmt.Sprint(m.Reminder, "@", m.Due))
		}
		return fmt.Sprint(len(named), named)
	}
	for step := range int64(size(80, 800)) {
		if step%25 == 24 {
			f.dropNames("a")
		}
		db := []store.Store{f.db, other}[step%2]
		if step%10 != 9 {
			change(db, step)
			change(model, step)
			continue
		}
		f.equal(fmt.Sprint("step ", step), change(db, step), change(model, step))
	}
}

// longRead has a commit that must read all timers, for longer than a reservation lasts, beside a sender.
func (k keyspace) longRead(t *testing.T) {
	f := newFixture(t, k.open(t))
	f.sendTimers(1500)
	f.commit(f.mail("a", remind(5)))
	slow := k.openWith(t, func(c *gocql.ClusterConfig) {
		c.QueryObserver = queryObserver(func(q gocql.ObservedQuery) {
			if strings.HasPrefix(q.Statement, "SELECT key, name") {
				time.Sleep(200 * time.Millisecond)
			}
		})
	})
	stop := repeat(t, func(ctx context.Context, _ int64) error {
		time.Sleep(300 * time.Millisecond)
		return f.db.Enqueue(ctx, f.sends(delayed("a", "m", 1<<55)))
	})
	f.finishes("commit", func(ctx context.Context) error {
		return slow.Commit(ctx, batch("w", 1, f.mail("a", driver.Mail{Cancels: []string{driver.AllReminders}})))
	})
	sent := stop()
	f.equal("timers", f.rows("a", "timer"), 1500+sent)
}
