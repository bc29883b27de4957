package e2e

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/deliver/cron"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/entities/inbox"
	"github.com/troupe-go/troupe/internal/entities/schedule"
	"github.com/troupe-go/troupe/internal/testing/tier"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/store/storetest"
	"github.com/troupe-go/troupe/troupetest"
)

func (s *slowStore) RecordFailure(ctx context.Context, cluster string, m driver.Message, dead bool, next int64) error {
	s.failures.Add(1)
	return s.Faulty.RecordFailure(ctx, cluster, m, dead, next)
}

func (a *app) reminders() []deliver.Reminder {
	all, err := deliver.Reminders(a.t.Context(), a.Node(0), "notes", "a", "", 100)
	a.is(err, nil)
	return all
}

func (a *app) storedWork(node int) (text string) {
	for _, w := range a.Node(node).Why().Waits {
		if w.What == inbox.WaitStoredWork {
			text += w.Why
		}
	}
	return text
}

// newer returns a release of the app's type with the method "extra".
func (a *app) newer() (*entity.Type[notes], entity.Op[notes, string, int]) {
	typ := entity.Stored[notes]("notes")
	add := func(n *notes, _ entity.Ctx, text string) (int, error) {
		n.Lines = append(n.Lines, text)
		return len(n.Lines), nil
	}
	entity.Method(typ, "add", add)
	entity.Method(typ, "read", func(n *notes, _ entity.Ctx, _ entity.None) ([]string, error) { return n.Lines, nil })
	return typ, entity.Method(typ, "extra", add)
}

func TestNewMethodWaitsForTheRollOut(t *testing.T) {
	tier.Need(t, tier.Full)
	for _, upgradeAfter := range []time.Duration{5 * time.Minute, 17 * time.Minute} {
		inBubble(t, func(a *app) {
			newer, extra := a.newer()
			releases := make(chan *entity.Type[notes], 3)
			releases <- a.typ
			releases <- newer
			releases <- newer
			a.Cluster = troupetest.New(a.t, 2, func(n *troupe.Node) (*entity.Client[notes], error) { return (<-releases).Join(n, a.sharding) },
				func(_ int, c *troupe.Config) { c.Store = a.db })
			id := "a"
			for a.owner(id) != 0 {
				id += "a"
			}
			a.is(extra.SendDurable(a.t.Context(), a.App(1), id, "new"), nil)
			a.is(a.add.SendDurable(a.t.Context(), a.App(0), id, "later"), nil)
			time.Sleep(upgradeAfter)
			if upgradeAfter > 15*time.Minute {
				a.equal([]any{a.db.failures.Load() > 0, a.lines(id)}, "[true []]") // it now waits as in an outage
			} else {
				a.equal([]any{a.db.failures.Load(), a.lines(id), a.storedWork(0)}, "[0 [] ]")
			}
			a.is(a.Leave(0), nil)
			a.is(a.Restart(0), nil)
			time.Sleep(10 * time.Second)
			n, err := extra.CallDurable(a.t.Context(), a.App(0), id, "third")
			a.equal([]any{n, err, len(a.deadLetters())}, "[3 <nil> 0]")
		})
	}
}

func TestFailingReminderDelaysNothingElse(t *testing.T) {
	tier.Need(t, tier.Full)
	for _, failure := range []string{"removed", "error", "panic"} {
		inBubble(t, func(a *app) {
			var ticks atomic.Int64
			current := a.typ
			old, extra := a.newer()
			failing := map[string]entity.Op[notes, string, int]{"removed": extra, "error": a.add, "panic": a.add}[failure]
			setup := entity.Method(old, "setup", func(_ *notes, c entity.Ctx, _ entity.None) (int, error) {
				for i := range map[string]int{"removed": 300, "error": 2, "panic": 1}[failure] { // 300 is more than a page
					failing.Remind(c, fmt.Sprint("bad", i), deliver.Every(time.Minute), failure)
				}
				a.add.Remind(c, "tick", deliver.Every(10*time.Second), "tick")
				return 0, nil
			})
			a.on = func(_ entity.Ctx, text string) error {
				switch text {
				case "tick":
					ticks.Add(1)
				case "error":
					return errors.New("bug")
				case "panic":
					panic(text)
				}
				return nil
			}
			a.typ = old
			a.start(1)
			began := time.Now()
			_, err := setup(a.t.Context(), a.App(0), "a", entity.None{})
			a.is(err, nil)
			a.typ = current
			a.is(a.Leave(0), nil)
			a.is(a.Restart(0), nil)
			for time.Since(began) < 185*time.Second {
				asked := time.Now()
				_, err := a.add.CallDurable(a.t.Context(), a.App(0), "a", "call")
				a.equal([]any{err, time.Since(asked) < 100*time.Millisecond}, "[<nil> true]")
				time.Sleep(700 * time.Millisecond)
			}
			bad := a.reminders()[0]
			a.equal([]any{ticks.Load(), bad.Name, bad.Attempts > 0, bad.Error != ""}, "[18 bad0 true true]")
			time.Sleep(52 * time.Second) // the occurrence is given up, and the next one is on the schedule
			a.equal(a.reminders()[0].Due.Sub(began).Round(100*time.Millisecond), 4*time.Minute)

			a.is(deliver.CancelReminder(a.t.Context(), a.Node(0), "notes", "a", "bad0"), nil)
			a.is(deliver.CancelReminder(a.t.Context(), a.Node(0), "notes", "a", "bad0"), deliver.ErrNoReminder)
			a.equal(a.reminders()[0].Name == "bad0", false)
		})
	}
}

func TestReminderOutlastsAMissingTimeZone(t *testing.T) {
	var missing atomic.Bool
	parse := schedule.ParseCron
	defer func() { schedule.ParseCron = parse }()
	schedule.ParseCron = func(text string) (schedule.Recurrence, error) {
		if missing.Load() {
			text = strings.Replace(text, "Europe", "Atlantis", 1)
		}
		return parse(text)
	}
	inBubble(t, func(a *app) {
		var rings atomic.Int64
		a.remind(cron.Schedule("* * * * *", "Europe/Berlin"), func() error { rings.Add(1); return nil })
		a.start(1)
		a.send("a", "set")
		time.Sleep(time.Second)
		missing.Store(true)
		time.Sleep(5 * time.Minute)
		a.equal([]any{rings.Load(), len(a.deadLetters()), strings.Contains(a.storedWork(0), "Atlantis/Berlin")}, "[0 0 true]")
		missing.Store(false)
		time.Sleep(2 * time.Minute)
		a.equal([]any{rings.Load(), a.storedWork(0)}, "[3 ]")
	})
}

func TestEnsureReminderKeepsItsTimeAcrossDeploys(t *testing.T) {
	tier.Need(t, tier.Full)
	for name, hourly := range map[string]deliver.Schedule{"every": deliver.Every(time.Hour), "after": deliver.After(time.Hour)} {
		inBubble(t, func(a *app) {
			when, text := hourly, "ring"
			a.on = func(c entity.Ctx, command string) error {
				if command == "set" || command == "ring" {
					a.add.EnsureReminder(c, "job", when, text)
					a.add.EnsureReminder(c, "job", when, text)
				}
				return nil
			}
			a.start(1)
			for range 3 {
				a.send("a", "set")
				time.Sleep(50 * time.Minute)
				a.restartAll(0)
			}
			a.equal([]any{name, a.lines("a")}, []any{name, "[set set ring set ring]"})
			due := a.reminders()[0].Due

			text = "other"
			a.send("a", "set")
			time.Sleep(time.Second)
			a.equal(a.reminders()[0].Due, due)
			time.Sleep(time.Until(due) + time.Second)
			a.equal(a.lines("a")[6], "other")

			when = deliver.Every(time.Minute)
			a.send("a", "set")
			time.Sleep(time.Second)
			a.equal([]any{a.stored(), a.reminders()[0].Repeat}, "[1 every 1m0s]")
		})
	}
}

func TestMessageThatCrashesItsProcess(t *testing.T) {
	tier.Need(t, tier.Full)
	for _, nodes := range []int{1, 3} {
		inBubble(t, func(a *app) {
			crashed := make(chan troupe.ID)
			var connections sync.Map // node index to *storetest.Faulty, which a crash cuts off
			a.on = func(c entity.Ctx, text string) error {
				if time.Sleep(20 * time.Millisecond); text == "poison" {
					db, _ := connections.Load(a.Index(c.Node()))
					db.(*storetest.Faulty).Set(storetest.LoseRequest)
					crashed <- c.Node()
					<-c.Done()
				}
				return c.Err()
			}
			a.Cluster = troupetest.New(a.t, nodes, func(n *troupe.Node) (*entity.Client[notes], error) { return a.typ.Join(n, a.sharding) },
				func(i int, c *troupe.Config) {
					c.Store = storetest.NewFaulty(a.db)
					connections.Store(i, c.Store)
				})
			time.Sleep(5 * time.Second)
			a.send("healthy", "1", "2")
			a.restartAll(time.Second) // an ordinary crash with a backlog costs no write
			time.Sleep(time.Minute)
			a.equal([]any{a.lines("healthy"), a.db.failures.Load()}, "[[1 2] 0]")

			at := time.Now().Add(time.Second)
			for i, text := range []string{"1", "2", "poison", "3"} {
				a.is(a.add.SendAt(a.t.Context(), a.App(0), "a", at.Add(time.Duration(i)), text), nil)
			}
			for i := range 80 {
				a.is(a.add.SendAt(a.t.Context(), a.App(0), fmt.Sprint("b", i%8), at.Add(time.Duration(i)), fmt.Sprint(i/8)), nil)
			}
			crashes := 0
			for end := time.After(10 * time.Minute); end != nil; {
				select {
				case id := <-crashed:
					crashes++
					i := a.Index(id)
					a.Kill(i)
					time.Sleep(time.Second)
					a.is(a.Restart(i), nil)
				case <-end:
					end = nil
				}
			}
			letters := a.deadLetters()
			a.equal([]any{crashes, len(letters), a.lines("a")}, "[5 1 [1 2 3]]")
			a.equal([]any{letters[0].Entity, strings.Contains(letters[0].Error, "host was lost")}, "[a true]")
			for i := range 8 {
				a.equal(a.lines(fmt.Sprint("b", i)), "[0 1 2 3 4 5 6 7 8 9]")
			}
		}, entity.Attempts(2))
	}
}

// BenchmarkSetReminders reports the time for each reminder, which must not grow with their number.
func BenchmarkSetReminders(b *testing.B) {
	typ := entity.Stored[int]("many")
	var set entity.Op[int, int, int]
	set = entity.Method(typ, "set", func(_ *int, c entity.Ctx, n int) (int, error) {
		for i := range n {
			set.Remind(c, fmt.Sprint(i), deliver.After(time.Hour+time.Duration(n-i)*time.Second), 0)
		}
		return n, nil
	})
	for _, n := range []int{1200, 12000} {
		b.Run(fmt.Sprint(n), func(b *testing.B) {
			sandbox := entity.NewStrictSandbox()
			defer sandbox.Close()
			client, err := typ.In(sandbox)
			for err == nil && b.Loop() {
				_, err = set(b.Context(), client, "a", n)
			}
			if err != nil {
				b.Fatal(err)
			}
			b.ReportMetric(float64(b.Elapsed())/float64(b.N*n), "ns/reminder")
		})
	}
}
