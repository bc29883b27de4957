//go:build full || acceptance

package entity_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/projection"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/troupetest"
)

// A tally is a sum of either durable kind, in a Sandbox.
type tally struct {
	t       *testing.T
	sandbox *entity.Sandbox
	sourced bool
	client  *entity.Client[int]
	add     entity.Op[int, int, int64] // 0 changes nothing and -1 deletes
	tick    entity.Op[int, time.Duration, int]
	sum     entity.ViewOp[int, entity.None, int]
	ticks   int
}

func newTally(t *testing.T, sourced bool, options ...entity.Option) *tally {
	y := &tally{t: t, sandbox: entity.NewStrictSandbox(), sourced: sourced}
	t.Cleanup(y.sandbox.Close)
	y.deploy(options...)
	return y
}

func (y *tally) declare(options ...entity.Option) *entity.Type[int] {
	typ := entity.Stored[int]("tally", options...)
	if y.sourced {
		typ = entity.EventSourced("tally", func(sum *int, e any) { *sum += e.(int) }, append(options, entity.Event[int]("added"))...)
	}
	y.add = entity.Method(typ, "add", func(sum *int, c entity.Ctx, n int) (int64, error) {
		switch {
		case n < 0:
			c.Delete()
		case n > 0 && y.sourced:
			c.Emit(n)
		default:
			*sum += n
		}
		return c.Seq(), nil
	})
	y.tick = entity.Method(typ, "tick", func(_ *int, c entity.Ctx, every time.Duration) (int, error) {
		if y.ticks++; every > 0 {
			y.tick.Remind(c, "tick", deliver.Every(every), 0)
		}
		return y.ticks, nil
	})
	y.sum = entity.View(typ, "sum", func(sum *int, _ entity.None) (int, error) { return *sum, nil })
	return typ
}

func (y *tally) deploy(options ...entity.Option) {
	typ := y.declare(options...)
	ctx := ok(entity.Join(y.t.Context(), y.sandbox, entity.Sharding{Idle: 24 * time.Hour}, typ)) // the entities stay resident
	y.client = typ.From(ctx)
	y.sandbox.Restart()
}

func (y *tally) do(id string, changes ...int) {
	for _, n := range changes {
		ok(y.add(y.t.Context(), y.client, id, n))
	}
}

func (y *tally) seq(id string) int64 { return ok(y.add(y.t.Context(), y.client, id, 0)) }

func (y *tally) ids(after string) (all []string) {
	for id, err := range y.client.IDs(y.t.Context(), after) {
		all = append(all, ok(id, err))
	}
	return all
}

// after lets time pass and returns the listed IDs.
func (y *tally) after(d time.Duration) string {
	time.Sleep(d)
	synctest.Wait()
	return strings.Join(y.ids(""), " ")
}

func (y *tally) events(id string, after int64) (all []string) {
	for e, err := range projection.Events(y.t.Context(), y.client, id, after) {
		if errors.Is(err, projection.ErrGap) {
			return append(all, "gap")
		}
		all = append(all, fmt.Sprintf("%d:%#v", ok(e, err).Seq, e.Value))
	}
	return all
}

func (y *tally) next(id string, after int64) entity.Update[int] {
	for u, err := range y.sum.Watch(y.t.Context(), y.client, id, entity.None{}, after) {
		return ok(u, err)
	}
	panic("the watch has ended")
}

func tallies(t *testing.T, f func(*testing.T, *tally), options ...entity.Option) {
	bubble(t, "stored", func(t *testing.T) { f(t, newTally(t, false, options...)) })
	bubble(t, "event-sourced", func(t *testing.T) { f(t, newTally(t, true, options...)) })
}

func TestIDsAreExactAndCanBeResumed(t *testing.T) {
	tallies(t, func(t *testing.T, y *tally) {
		long := strings.Repeat("x", 600)
		want := []string{`"q"`, "\xff\x00", "again", "plain", long + "1", long + "2", long[:512], strings.Repeat("\xff", 200)}
		for _, id := range want {
			y.do(id, 1)
		}
		y.do("again", -1, 1)
		y.do("deleted", 1, -1)
		y.do(long+"deleted", 1, -1)
		ok(y.tick(entity.WithKey(t.Context(), "k"), y.client, "only a reminder and a result", time.Hour))
		slices.SortFunc(want, func(a, b string) int { return strings.Compare(store.EntityKey(a), store.EntityKey(b)) })
		equal(t, slices.Equal(y.ids(""), want), true)
		for i, id := range want {
			equal(t, slices.Equal(y.ids(id), want[i+1:]), true)
		}
	})
}

func TestIDsMissNoneDuringInsertsAndActivateNothing(t *testing.T) {
	bothKinds(t, func(t *testing.T, a *app) {
		a.start(2, nil)
		const n = driver.MaxPage + 50
		for i := range n {
			ok(a.add(t.Context(), a.App(0), fmt.Sprintf("m%04d", i), 1))
		}
		listed := 0
		for id, err := range a.App(1).IDs(t.Context(), "") {
			equal(t, ok(id, err), fmt.Sprintf("m%04d", listed))
			if listed++; listed%100 == 0 {
				ok(a.add(t.Context(), a.App(0), fmt.Sprint("a", listed), 1))
			}
		}
		equal(t, listed, n)
		a.start(1, nil)
		a.db.alter = func(q driver.Query, _ *driver.History) { t.Errorf("%s is loaded", q.Entity) }
		for _, err := range a.App(0).IDs(t.Context(), "a") {
			equal(t, err, nil)
		}
	})
}

func TestChangesKeepABoundedHistory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		y := newTally(t, false)
		y.do("a", 1)
		y.deploy(entity.Changes(), entity.KeepEvents(2))
		y.do("a", 1, 0, 1)
		equal(t, fmt.Sprint(y.events("a", 0)), "[2:2 3:3]")
		y.do("a", 1, 1, 1, 1)
		equal(t, fmt.Sprint(y.events("a", 0), y.events("a", 3)), "[5:5 6:6 7:7] [gap]")
		y.deploy()
		y.do("a", 1)
		y.deploy(entity.Changes())
		equal(t, y.next("a", 0), entity.Update[int]{Seq: 8, Value: 8})
		y.do("a", -1)
		equal(t, fmt.Sprint(y.events("a", 8), y.ids("")), "[9:persist.Deleted{}] []")
		y.do("a", 5)
		equal(t, fmt.Sprint(y.events("a", 0), y.ids("")), "[9:persist.Deleted{} 10:5] [a]")
	})
}

func TestChangeWithoutTheOptionIsAGap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		y := newTally(t, false, entity.Changes())
		y.do("a", 1, 1)
		y.deploy()
		y.do("a", 1)
		y.deploy(entity.Changes())
		equal(t, fmt.Sprint(y.events("a", 0), y.events("a", 1)), "[] [2:2 gap]")
		y.do("a", 1)
		equal(t, fmt.Sprint(y.events("a", 0), y.events("a", 1)), "[4:4] [2:2 gap]")
	})
}

func TestProjectionGetsEveryChangeDespitePruningAndPurging(t *testing.T) {
	for _, sourced := range []bool{false, true} {
		bubble(t, sourced, func(t *testing.T) {
			y, db := &tally{t: t, sourced: sourced}, store.NewMemory()
			typ := y.declare(entity.Changes(), entity.KeepEvents(1), entity.Expire(time.Minute))
			var seen []any
			var p *projection.Projection
			c := troupetest.New(t, 1, func(n *troupe.Node) (client *entity.Client[int], err error) {
				if client, err = typ.Join(n); err == nil {
					p, err = projection.Join(n, client, projection.Config{Name: "p", Workers: 1, Handler: projection.AtLeastOnce(func(_ context.Context, events []projection.Event) error {
						for _, e := range events {
							seen = append(seen, e.Value)
						}
						return nil
					}, nil)})
				}
				return client, err
			}, func(_ int, c *troupe.Config) { c.Store = db })
			y.client = c.App(0)
			time.Sleep(5 * time.Second)
			equal(t, p.Pause(t.Context()), nil)
			time.Sleep(5 * time.Second)
			y.do("a", 1, 2, 3)
			equal(t, y.after(2*time.Minute), "")
			_, purged, err := db.Purge(t.Context(), y.client.Feed().Ring(), "", 10, time.Now().Add(time.Hour))
			equal(t, ok(purged, err), 1)
			equal(t, errors.Join(p.Resume(t.Context()), p.CatchUp(t.Context())), nil)
			equal(t, fmt.Sprint(seen), map[bool]string{false: "[1 3 6 {}]", true: "[1 2 3 {}]"}[sourced])
		})
	}
}

func TestExpiryFollowsTheLastChange(t *testing.T) {
	tallies(t, func(t *testing.T, y *tally) {
		y.do("once", 1)
		y.do("run", 1)
		ok(y.tick(t.Context(), y.client, "once", 7*time.Minute))
		equal(t, y.after(time.Second), "once run")
		y.do("run", 1)
		equal(t, y.after(time.Hour-2*time.Second), "once run")
		y.do("once", 0)
		equal(t, y.after(1500*time.Millisecond), "run")
		equal(t, y.after(time.Second), "")
		equal(t, y.next("once", 0), entity.Update[int]{Seq: 2, Deleted: true})
		ticks := y.ticks
		y.do("once", 1)
		equal(t, y.after(59*time.Minute), "once")
		equal(t, y.after(2*time.Minute), "")
		equal(t, y.ticks, ticks)
		equal(t, len(y.sandbox.DeadLetters()), 0)
	}, entity.Expire(time.Hour))
}

func TestExpiryIsNeverEarly(t *testing.T) {
	tallies(t, func(t *testing.T, y *tally) {
		y.do("before", 1)
		y.do("untouched", 1)
		y.deploy(entity.Expire(time.Hour))
		y.do("before", 0)
		y.do("crashed", 1, 1)
		y.do("unaware", 1)
		y.deploy()
		time.Sleep(30 * time.Minute)
		y.do("unaware", 1)
		y.deploy(entity.Expire(time.Hour))
		equal(t, y.after(31*time.Minute), "crashed unaware untouched")
		equal(t, y.after(time.Hour), "untouched")
		y.do("off", 1)
		y.deploy()
		equal(t, y.after(2*time.Hour), "off untouched")
		equal(t, len(y.sandbox.DeadLetters()), 0)
	})
}

// reminderCounter counts the reminders that commits set.
type reminderCounter struct {
	*store.Memory
	set chan struct{}
}

func (s reminderCounter) Commit(ctx context.Context, b driver.Batch) error {
	for _, w := range b.Writes {
		for range w.Mail.Outbox {
			s.set <- struct{}{}
		}
	}
	return s.Memory.Commit(ctx, b)
}

func TestExpirySetsItsReminderTwiceForARunOfChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		y, db := &tally{t: t}, reminderCounter{store.NewMemory(), make(chan struct{}, 1000)}
		typ := y.declare(entity.Expire(10 * time.Minute))
		y.client = troupetest.New(t, 1, func(n *troupe.Node) (*entity.Client[int], error) { return typ.Join(n) },
			func(_ int, c *troupe.Config) { c.Store = db }).App(0)
		for range 50 {
			time.Sleep(5 * time.Second)
			y.do("a", 1)
		}
		equal(t, y.after(10*time.Minute-time.Second), "a")
		equal(t, y.after(5*time.Second), "")
		equal(t, len(db.set), 2)
	})
}

func TestExpiryIsOnTimeWithAShortIdle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		y, db := &tally{t: t}, store.NewMemory()
		typ := y.declare(entity.Expire(10 * time.Minute))
		y.client = troupetest.New(t, 1, func(n *troupe.Node) (*entity.Client[int], error) {
			return typ.Join(n, entity.Sharding{Idle: 5 * time.Second})
		}, func(_ int, c *troupe.Config) { c.Store = db }).App(0)
		y.do("a", 1, 1, 1)
		equal(t, y.after(10*time.Minute-time.Second), "a")
		equal(t, y.after(5*time.Second), "")
	})
}

func TestSeqGoesOnAfterAPurge(t *testing.T) {
	tallies(t, func(t *testing.T, y *tally) {
		y.do("resident", 1, -1)
		y.do("reloaded", 1, 1, 1, 1, -1)
		ok(y.add(entity.WithKey(t.Context(), "k"), y.client, "replied", -1))
		time.Sleep(75 * time.Minute)
		ok(y.tick(entity.WithKey(t.Context(), "k"), y.client, "resident", 0))
		y.do("resident", 7)
		y.deploy() // the floor outlasts the option
		equal(t, y.next("resident", 0), entity.Update[int]{Seq: 3, Value: 7})
		equal(t, fmt.Sprint(y.seq("replied"), y.seq("reloaded")), "1 0")
		equal(t, y.next("reloaded", 2), entity.Update[int]{Seq: 5, Deleted: true})
		if y.sourced {
			equal(t, fmt.Sprint(y.events("reloaded", 2)), "[gap]")
		}
		var updates []entity.Update[int]
		for u, err := range y.sum.Watch(t.Context(), y.client, "new", entity.None{}, 0) {
			if updates = append(updates, ok(u, err)); len(updates) == 2 {
				break
			}
			y.do("new", 4)
		}
		equal(t, fmt.Sprint(updates), "[{0 0 false} {6 4 false}]")
		y.do("reloaded", 2, 2)
		y.sandbox.Restart()
		equal(t, y.next("reloaded", 0), entity.Update[int]{Seq: 7, Value: 4})
		equal(t, y.after(2*time.Hour), "new reloaded resident")
	}, entity.Purge())
}

func TestRetentionOptionsAreRefusedByName(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := troupetest.New(t, 1, func(n *troupe.Node) (*entity.Client[int], error) { return entity.Stored[int]("plain").Join(n) },
			func(_ int, c *troupe.Config) { c.Store = store.NewMemory() })
		for want, typ := range map[string]*entity.Type[int]{
			"positive":    entity.Stored[int]("t", entity.Expire(0)),
			"not durable": entity.InMemory[int]("t", entity.Expire(time.Hour)),
		} {
			if _, err := typ.Join(c.Node(0)); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("got %v, want %q", err, want)
			}
		}
	})
}
