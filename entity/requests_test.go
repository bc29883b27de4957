//go:build full || acceptance

package entity_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/entities/entityhook"
	"github.com/troupe-go/troupe/internal/testing/requestlog"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/troupetest"
)

// A depot is a cluster whose entities start jobs, on a store that records requests.
type depot struct {
	*troupetest.Cluster[*entity.Client[[]string]]
	t        *testing.T
	db       *requestlog.Store
	note     entity.Op[[]string, string, int]
	begin    entity.Op[[]string, int, entity.TaskID]
	cancel   entity.Op[[]string, entity.TaskID, entity.None]
	notes    entity.ViewOp[[]string, entity.None, []string]
	onResult func() error // runs in the method that takes a result

	mu       sync.Mutex
	work     func(ctx context.Context, n *troupe.Node) error
	attempts map[string][]troupe.ID // by task
}

const depotIdle = 30 * time.Second

func newDepot(t *testing.T, nodes int, plain bool, options ...entity.Option) *depot {
	d := &depot{t: t, db: requestlog.New(), attempts: map[string][]troupe.ID{}, onResult: func() error { return nil }}
	d.db.Plain = plain
	t.Cleanup(func() { time.Sleep(time.Second) }) // for the last requests
	d.setWork(func(context.Context, *troupe.Node) error { return nil })
	typ, job := entity.Stored[[]string]("depot", entity.Attempts(3)), entity.NewTask[entity.None, string]("job", options...)
	d.note = entity.Method(typ, "note", func(s *[]string, _ entity.Ctx, text string) (int, error) {
		*s = append(*s, text)
		return len(*s), nil
	})
	done := entity.Method(typ, "done", func(s *[]string, _ entity.Ctx, r entity.Result[string]) (entity.None, error) {
		*s = append(*s, fmt.Sprint(r.Value, r.Err))
		return entity.None{}, d.onResult()
	})
	d.begin = entity.Method(typ, "begin", func(_ *[]string, c entity.Ctx, count int) (last entity.TaskID, _ error) {
		for range count {
			last = entity.Start(c, job, entity.None{}, done)
		}
		return last, nil
	})
	d.cancel = entity.Method(typ, "cancel", func(_ *[]string, c entity.Ctx, task entity.TaskID) (entity.None, error) {
		c.CancelTask(task)
		return entity.None{}, nil
	})
	d.notes = entity.View(typ, "notes", func(s *[]string, _ entity.None) ([]string, error) { return *s, nil })
	d.Cluster = troupetest.New(t, nodes, func(n *troupe.Node) (*entity.Client[[]string], error) {
		err := job.Join(n, func(ctx context.Context, _ entity.None) (string, error) { return "done", d.attempt(ctx, n) }, entity.Sharding{Shards: 6})
		client, failed := typ.Join(n, entity.Sharding{Shards: 6, Idle: depotIdle})
		return client, errors.Join(err, failed)
	}, func(_ int, c *troupe.Config) { c.Store, c.Log = d.db, slog.New(slog.DiscardHandler) })
	for i := range 60 { // places the shards
		d.start(fmt.Sprint("warm", i), 1)
	}
	time.Sleep(5*time.Second + 100*time.Millisecond)
	d.db.Requests()
	d.takeAttempts()
	return d
}

func (d *depot) setWork(f func(context.Context, *troupe.Node) error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.work = f
}

func (d *depot) attempt(ctx context.Context, n *troupe.Node) error {
	d.mu.Lock()
	work := d.work
	d.attempts[entity.TaskKey(ctx)] = append(d.attempts[entity.TaskKey(ctx)], n.ID())
	d.mu.Unlock()
	return work(ctx, n)
}

func (d *depot) takeAttempts() map[string][]troupe.ID {
	d.mu.Lock()
	defer d.mu.Unlock()
	all := d.attempts
	d.attempts = map[string][]troupe.ID{}
	return all
}

func (d *depot) client() *entity.Client[[]string] {
	for i := 0; ; i++ {
		if d.Running(i) {
			return d.App(i)
		}
	}
}

func (d *depot) start(id string, count int) entity.TaskID {
	d.t.Helper()
	task, err := d.begin(d.t.Context(), d.client(), id, count)
	equal(d.t, err, nil)
	return task
}

func (d *depot) owner(id string) troupe.ID {
	owner, _ := entityhook.Locate(d.client(), id)
	return owner
}

func (d *depot) expect(id, want string) {
	d.t.Helper()
	got, err := d.notes(d.t.Context(), d.client(), id, entity.None{})
	equal(d.t, fmt.Sprint(got, err), want+" <nil>")
}

func (d *depot) expectNoRows() {
	d.t.Helper()
	left, err := d.db.Messages(d.t.Context(), d.Node(0).Name(), driver.Position{}, 10)
	equal(d.t, fmt.Sprint(left, err), "[] <nil>")
}

func TestColdEntityReadsItsKeyWithItsState(t *testing.T) {
	for plain, read := range map[bool]string{false: "load depot", true: "load depot, results depot"} {
		bubble(t, plain, func(t *testing.T) {
			d := newDepot(t, 2, plain)
			for i := range 6 { // on either node
				call := func(key, text string) string {
					n, err := d.note(entity.WithKey(t.Context(), key), d.App(0), strconv.Itoa(i), text)
					return fmt.Sprint(n, err)
				}
				equal(t, call("k", "a"), "1 <nil>")
				equal(t, d.db.Requests(), read+", commit depot")
				equal(t, call("k", "a"), "1 <nil>") // what was read with the state is out of date
				time.Sleep(2 * depotIdle)
				d.db.Requests()
				equal(t, call("k", "a"), "1 <nil>")
				equal(t, d.db.Requests(), read)
				equal(t, call("l", "b"), "2 <nil>")
				d.db.Requests()
			}
		})
	}
}

func TestQuickTaskRunsOnItsCallersNode(t *testing.T) {
	bubble(t, "two commits", func(t *testing.T) {
		d := newDepot(t, 3, false)
		for i := range 12 {
			id := fmt.Sprint("warm", i)
			task := d.start(id, 1)
			time.Sleep(10 * time.Millisecond)
			equal(t, d.db.Requests(), "commit depot, receive depot, commit depot")
			equal(t, fmt.Sprint(d.takeAttempts()[string(task)]), fmt.Sprint([]troupe.ID{d.owner(id)}))
			d.expect(id, "[done<nil> done<nil>]")
		}
		d.expectNoRows()
	})
	bubble(t, "a store without receipts", func(t *testing.T) {
		d := newDepot(t, 3, true)
		task := d.start("a", 1)
		time.Sleep(100 * time.Millisecond)
		d.expect("a", "[done<nil>]")
		equal(t, len(d.takeAttempts()[string(task)]), 1)
		d.expectNoRows()
	})
	bubble(t, "a burst beyond its slots is spread", func(t *testing.T) {
		d := newDepot(t, 3, false, entity.Parallel(5))
		var running, most atomic.Int64
		d.setWork(func(ctx context.Context, _ *troupe.Node) error {
			most.Store(max(most.Load(), running.Add(1)))
			defer running.Add(-1)
			return sleep(ctx, 500*time.Millisecond)
		})
		d.start("a", 120)
		time.Sleep(400 * time.Millisecond)
		equal(t, running.Load(), 15)
		time.Sleep(time.Minute)
		equal(t, most.Load() <= 15, true)
		equal(t, len(d.takeAttempts()), 120)
		d.expectNoRows()
	})
}

// Whatever the length of an attempt, and whatever its node does meanwhile short of a crash, it runs once.
func TestLocalAttemptRunsOnce(t *testing.T) {
	for name, disturb := range map[string]func(d *depot){
		"undisturbed": func(*depot) {},
		"leave":       func(d *depot) { equal(d.t, d.Leave(1), nil) },
		"move": func(d *depot) {
			equal(d.t, d.Restart(2), nil) // takes shards from the others
			time.Sleep(30 * time.Second)
		},
	} {
		bubble(t, name, func(t *testing.T) {
			d := newDepot(t, 3, false)
			equal(t, d.Leave(2), nil)
			var started atomic.Int64
			d.setWork(func(ctx context.Context, _ *troupe.Node) error {
				lengths := []time.Duration{0, 500, 997, 998, 999, 1000, 1001, 1002, 3000}
				return sleep(ctx, lengths[started.Add(1)%int64(len(lengths))]*time.Millisecond)
			})
			var disturbed sync.WaitGroup
			disturbed.Go(func() {
				time.Sleep(2 * time.Second)
				disturb(d)
			})
			const tasks = 400
			for i := range tasks {
				d.start(strconv.Itoa(i), 1)
				time.Sleep(50 * time.Millisecond)
			}
			disturbed.Wait()
			time.Sleep(20 * time.Second)
			equal(t, started.Load(), tasks)
			for i := range tasks {
				d.expect(strconv.Itoa(i), "[done<nil>]")
			}
			d.expectNoRows()
		})
	}
}

func TestLocalAttemptIsRepeatedAfterACrash(t *testing.T) {
	for _, after := range []time.Duration{0, time.Millisecond, 500 * time.Millisecond, 1001 * time.Millisecond, 2 * time.Second} {
		bubble(t, after, func(t *testing.T) {
			d := newDepot(t, 3, false)
			victim := d.owner("warm0")
			d.setWork(func(ctx context.Context, n *troupe.Node) error {
				if n.ID() == victim {
					<-ctx.Done()
				}
				return ctx.Err()
			})
			task := d.start("warm0", 1)
			time.Sleep(after)
			d.Kill(d.Index(victim))
			time.Sleep(4 * time.Second)
			attempts := d.takeAttempts()[string(task)]
			equal(t, len(attempts) > 0 && len(attempts) <= 2 && attempts[len(attempts)-1] != victim, true)
			d.expect("warm0", "[done<nil> done<nil>]")
			d.expectNoRows()
		})
	}
}

func TestLocalAttemptKeepsTheRulesOfTasks(t *testing.T) {
	bubble(t, "its result follows the messages that it has sent", func(t *testing.T) {
		d := newDepot(t, 2, false)
		d.setWork(func(ctx context.Context, n *troupe.Node) error {
			ctx, other := entity.Repeatable(ctx), d.App(1-d.Index(n.ID()))
			return errors.Join(d.note.SendDurable(ctx, other, "a", "1"), d.note.SendDurable(ctx, other, "a", "2"))
		})
		d.start("a", 1)
		time.Sleep(100 * time.Millisecond)
		d.expect("a", "[1 2 done<nil>]")
		equal(t, strings.Contains(d.db.Requests(), "task.job"), false)
	})
	bubble(t, "a cancellation ends it at once", func(t *testing.T) {
		d := newDepot(t, 2, false)
		var ended atomic.Bool
		d.setWork(func(ctx context.Context, _ *troupe.Node) error {
			<-ctx.Done()
			ended.Store(true)
			return nil
		})
		_, err := d.cancel(t.Context(), d.client(), "a", d.start("a", 1))
		time.Sleep(20 * time.Millisecond)
		equal(t, fmt.Sprint(err, ended.Load()), "<nil> true")
		time.Sleep(time.Minute)
		d.expect("a", "[]")
		equal(t, len(d.takeAttempts()), 1)
		d.expectNoRows()
	})
	bubble(t, "a failure counts, and is retried after its backoff", func(t *testing.T) {
		d := newDepot(t, 2, false, entity.Attempts(2), entity.Backoff(50*time.Millisecond, time.Second))
		d.setWork(func(ctx context.Context, _ *troupe.Node) error { return fmt.Errorf("no %d", entity.TaskAttempt(ctx)) })
		d.start("a", 1)
		time.Sleep(100 * time.Millisecond)
		d.expect("a", "[task job failed after 2 attempts: no 2]")
		d.expectNoRows()
	})
	for name, c := range map[string]struct {
		method      func() error
		runs        int64
		deadLetters int
		notes       string
	}{
		"fails":   {func() error { return errors.New("no") }, 3, 1, "[]"},
		"panics":  {func() error { panic("no") }, 3, 1, "[]"},
		"refuses": {func() error { return ErrFunds }, 1, 1, "[]"},
		"is slow": {func() error { return sleep(context.Background(), 3*time.Second) }, 1, 0, "[done<nil>]"},
	} {
		bubble(t, "the result's method "+name, func(t *testing.T) {
			d := newDepot(t, 2, false)
			var runs atomic.Int64
			d.onResult = func() error {
				runs.Add(1)
				return c.method()
			}
			task := d.start("a", 1)
			time.Sleep(time.Minute)
			dead, err := d.db.DeadLetters(t.Context(), d.Node(0).Name(), 0, 10)
			equal(t, fmt.Sprint(runs.Load(), len(dead), len(d.takeAttempts()[string(task)]), err), fmt.Sprint(c.runs, c.deadLetters, 1, nil))
			d.expect("a", c.notes)
		})
	}
}
