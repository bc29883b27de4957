//go:build acceptance

package cassandra_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"sync/atomic"
	"testing"
	"time"

	"github.com/troupe-go/troupe/internal/testing/servertest"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/cassandra"
	"github.com/troupe-go/troupe/store/driver"
)

// A crash is a commit with two recipients and an event, whose node has stopped after some of its writes.
type crash struct {
	*fixture
	write driver.Write
}

// crashes covers each step of a commit with each way in which another node finds it.
func (k keyspace) crashes(t *testing.T) {
	var steps atomic.Int64
	survivor, dying := k.open(t), k.openFaulty(t, func([]byte) servertest.Fault {
		if steps.Add(-1) < 0 {
			return servertest.LoseRequest
		}
		return servertest.Deliver
	})
	survivor.FenceEarly()
	recoveries := map[string]func(crash){
		"recovery": func(c crash) { c.takeOver(); c.load("sender", 0) },
		"result": func(c crash) {
			must(c.db.Results(c.Context(), c.ring, []driver.ResultQuery{{Entity: "sender", Key: "k"}}))
		},
		"repetition": func(c crash) { c.commit(c.write) },
		"scan": func(c crash) {
			eventually(c, "hints of outboxes", 0, func() any {
				c.pending()
				return c.hints("ready", ` AND due = -1`)
			})
		},
	}
	all := map[string][]crash{}
	for name := range recoveries {
		for n, complete := int64(0), false; !complete; n++ {
			f := newFixture(t, survivor)
			w := write(f.owner, "sender", 0, 1)
			w.Mail, w.Results = outbox(text("left", "sent"), text("right", "sent")), []driver.Result{{Key: "k", TTL: time.Hour}}
			f.load("sender", 0)
			steps.Store(n)
			err := dying.Commit(t.Context(), batch("w", 1, w))
			all[name], complete = append(all[name], crash{f, w}), err == nil && steps.Load() >= 0
		}
	}
	for name, crashes := range all {
		outcomes := map[bool]int{}
		for n, c := range crashes {
			outcomes[c.rows("sender", "outbox") > 0]++
			recoveries[name](c)
			c.check(fmt.Sprintf("%s after %d steps", name, n))
		}
		if len(outcomes) != 2 {
			t.Errorf("%s: want crashes with and without an unfinished outbox, got %v", name, outcomes)
		}
	}
}

func (c crash) check(what string) {
	applied := c.rows("sender", "event")
	want := []string{"later", "sent later"}[applied]
	c.send(text("left", "later"), text("right", "later"))
	c.equal(what, []any{len(c.feed()), c.inbox("left"), c.inbox("right")}, []any{applied, want, want})
	eventually(c, what+": pending", 2+2*applied, c.pending)
}

// reaction has one recipient write to the other, whose message from the same outbox is delayed.
func (k keyspace) reaction(t *testing.T) {
	f := newFixture(t, k.open(t))
	resume := k.pause(t, "right", func(db *cassandra.Store) error {
		return db.Commit(t.Context(), batch("w", 1, f.mail("sender", outbox(text("left", "sent"), text("right", "sent")))))
	})
	eventually(t, "left", "sent", func() any { return f.inbox("left") })
	f.commit(f.mail("left", outbox(text("right", "reaction"))))
	f.equal("commit", resume(), nil)
	f.equal("right", f.inbox("right"), "sent reaction")
}

func (k keyspace) lateRelay(t *testing.T) {
	f := newFixture(t, k.open(t))
	resume := k.pause(t, "left", func(db *cassandra.Store) error {
		return db.Commit(t.Context(), batch("w", 1, f.mail("sender", outbox(text("left", "once")))))
	})
	f.load("sender", 0)
	f.equal("relayed by a recovery", f.inbox("left"), "once")
	f.commit(f.mail("left", driver.Mail{Acks: acks(f.receive("left"))}))
	f.send(text("left", "1"))
	f.send(text("left", "2"))
	f.equal("commit", resume(), nil)
	f.equal("inbox and hints", []any{f.inbox("left"), f.pending()}, "[1 2 2]")
}

func (k keyspace) lateSender(t *testing.T) {
	f := newFixture(t, k.open(t))
	resume := k.pause(t, "left", func(db *cassandra.Store) error { return db.Enqueue(t.Context(), f.sends(text("left", "once"))) })
	f.equal("hints", f.hints("ready", ""), 1)
	page := must(f.db.Pending(t.Context(), f.ring.Cluster, driver.Position{}, 1, 10))
	f.equal("confirmed", must(f.db.Confirm(t.Context(), f.ring.Cluster, page)), "[]")
	f.db.FenceEarly()
	eventually(t, "hints after a scan", 0, f.pending)
	f.equal("send", resume(), nil)
	f.equal("inbox and hints", []any{f.inbox("left"), f.pending()}, "[once 1]")
}

// repeatedEnqueue fills a backlog with an attempt whose outcome is lost.
func (k keyspace) repeatedEnqueue(t *testing.T) {
	var healed atomic.Bool
	f := newFixture(t, k.openFaulty(t, func(request []byte) servertest.Fault {
		switch {
		case healed.Load() || !isTransaction(request, "left", "right"):
			return servertest.Deliver
		case isTransaction(request, "left"):
			return servertest.LoseAnswer
		}
		return servertest.LoseRequest
	}))
	b := f.sends(text("left", "1"), text("right", "2"))
	b.Limit.Messages = 1
	f.equal("unknown outcome", errors.Is(f.db.Enqueue(t.Context(), b), store.ErrUnknown), true)
	healed.Store(true)
	f.equal("repetition", []any{f.db.Enqueue(t.Context(), b), f.inbox("left"), f.inbox("right")}, "[<nil> 1 2]")
}

// repeatedReplacement loses two answers to a commit that replaces a reminder. The second attempt has the old header
// and reads the new reminder, whose hint must stay. With so many timers, the store does not cache them.
func (k keyspace) repeatedReplacement(t *testing.T) {
	const timers = 100
	f := newFixture(t, k.open(t))
	var all []driver.Message
	for i := range timers {
		all = append(all, reminder("a", fmt.Sprint(i), int64(1+i)))
	}
	f.commit(f.mail("a", outbox(all...)))
	var attempts atomic.Int32
	f.db = k.openFaulty(t, func(request []byte) servertest.Fault {
		if !isTransaction(request, "a") {
			return servertest.Deliver
		}
		if attempt := attempts.Add(1); attempt > 2 {
			return servertest.Deliver
		}
		return servertest.LoseAnswer
	})
	f.load("a", 0)
	f.commit(f.mail("a", driver.Mail{Cancels: []string{"7"}, Outbox: []driver.Message{reminder("a", "7", 2*timers)}}))
	f.equal("attempts", attempts.Load(), 3)
	found := must(f.db.Messages(t.Context(), f.ring.Cluster, driver.Position{}, driver.MaxPage))
	f.equal("reminders that a scan finds", len(found), timers)
}

func (k keyspace) formerOwner(t *testing.T) {
	f := newFixture(t, k.open(t))
	f.load("sender", 0)
	old := batch("old", 1, f.mail("sender", outbox(text("left", "stale"))))
	resume := k.pause(t, "sender", func(db *cassandra.Store) error { return db.Commit(t.Context(), old) })
	f.takeOver()
	f.load("sender", 0)
	f.equal("refused", errors.Is(resume(), store.ErrStaleEpoch), true)
	f.equal("messages and outbox rows", []int{len(f.receive("left")), f.rows("sender", "outbox")}, "[0 0]")
}

func (k keyspace) cancelledReminder(t *testing.T) {
	f := newFixture(t, k.open(t))
	f.commit(f.mail("a", outbox(reminder("a", "r", 5))))
	handled := f.mail("a", driver.Mail{Acks: acks(f.receive("a"))})
	f.equal("deleted", must(k.open(t).DeleteReminder(t.Context(), f.ring, "a", "r")), true)
	f.equal("refused", errors.Is(f.db.Commit(t.Context(), batch("w", 1, handled)), store.ErrNoMessage), true)
	f.equal("pending", f.pending(), 0)
}

// mailAsInMemory compares random changes to one entity's messages, by two processes, with store.Memory.
func (k keyspace) mailAsInMemory(t *testing.T) {
	stores, model := []*cassandra.Store{k.open(t), k.open(t)}, store.NewMemory()
	f := newFixture(t, stores[0])
	must(0, model.Claim(t.Context(), f.owner))
	for step := range int64(size(120, 1500)) {
		f.equal(fmt.Sprint("step ", step), f.changeMail(stores[step/3%2], step), f.changeMail(model, step))
	}
}

// changeMail makes a change that depends only on the step, and describes the outcome.
func (f *fixture) changeMail(db store.Store, step int64) string {
	ctx, cluster, random := f.Context(), f.ring.Cluster, rand.New(rand.NewPCG(7, uint64(step)))
	name := func() string { return fmt.Sprint("r", random.IntN(12)) }
	due := func() int64 { return 1 + random.Int64N(2e9) }
	page := must(db.Receive(ctx, f.ring, []string{"a"}, 1e9))[0]
	var out bytes.Buffer
	var mail driver.Mail
	for _, m := range page.Messages {
		fmt.Fprint(&out, m.Due, string(m.Data), m.Attempts, " ")
		m.Attempts++
		switch n := random.IntN(16); {
		case n < 3:
			mail.Acks = append(mail.Acks, driver.Ack{Position: m.Position})
		case n < 5 && m.Reminder != "":
			mail.Acks = append(mail.Acks, driver.Ack{Position: m.Position, Next: m.Due + int64(n%2)*due()})
		case n < 7:
			must(0, db.RecordFailure(ctx, cluster, m, n == 6, 0))
		case n == 7 && m.Reminder != "":
			must(0, db.PostponeReminder(ctx, cluster, m, m.Due+due()))
		}
	}
	if random.IntN(2) == 0 {
		mail.Cancels = []string{name(), name()}
		mail.Outbox = []driver.Message{reminder("a", mail.Cancels[0], due()), text("a", fmt.Sprint("own", step))}
	}
	sent := text("a", fmt.Sprint("sent", step))
	sent.Due = random.Int64N(2) * due() / 2
	must(0, db.Enqueue(ctx, f.sends(sent)))
	must(0, db.Commit(ctx, batch("w", step+1, f.mail("a", mail))))
	if letters := must(db.DeadLetters(ctx, cluster, 0, 5)); len(letters) > 2 {
		must(db.RemoveDeadLetter(ctx, cluster, letters[random.IntN(3)].ID, random.IntN(2) == 0, 1))
	}
	return fmt.Sprint(&out, page.Next, must(db.CountDeadLetters(ctx, cluster)), len(must(db.Pending(ctx, cluster, driver.Position{}, math.MaxInt32, 1000))))
}

func (k keyspace) deletionInTheBasicMode(t *testing.T) {
	f := newFixture(t, k.open(t))
	for id, want := range map[string]string{"read first": "delayed", "written first": "delayed new"} {
		delayed := text(id, "delayed")
		delayed.Due = 2
		f.commit(f.mail(id, outbox(reminder(id, "old", 1), delayed)))
		deletion := driver.Write{Ownership: f.owner, Entity: id, Snapshot: &driver.Snapshot{Record: driver.Record{Seq: 1, Name: "(deleted)"}, Origin: 1}}
		f.retry(func(ctx context.Context) error { return f.db.CommitBasic(ctx, deletion) })
		if id == "written first" {
			w := f.mail(id, outbox(reminder(id, "new", 3)))
			w.After = 1
			f.commit(w)
		}
		f.equal(id, f.inbox(id), want)
	}
}
