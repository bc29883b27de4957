//go:build acceptance

package cassandra_test

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/testing/servertest"
	"github.com/troupe-go/troupe/projection"
	"github.com/troupe-go/troupe/shard"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/troupetest"
	"github.com/troupe-go/troupe/workflow"
)

type hop struct {
	To string
	N  int
}

var (
	lists = entity.Stored[[]int]("list", entity.Changes())
	push  = entity.Method(lists, "push", func(l *[]int, _ entity.Ctx, n int) (int, error) { *l = append(*l, n); return n, nil })
	items = entity.View(lists, "items", func(l *[]int, _ int) ([]int, error) { return *l, nil })
	pass  = entity.Method(logs, "pass", func(_ *int, c entity.Ctx, h hop) (int, error) {
		c.Emit(noted{})
		return 0, push.SendDurable(c, lists.On(c), h.To, h.N)
	})
	double = entity.NewTask[int, int]("double")
	keep   = entity.Method(lists, "keep", func(l *[]int, c entity.Ctx, r entity.Result[int]) (int, error) {
		*l = append(*l, r.Value)
		push.Remind(c, "next", deliver.After(100*time.Millisecond), -1)
		return 0, nil
	})
	work = entity.Method(lists, "work", func(_ *[]int, c entity.Ctx, n int) (int, error) {
		entity.Start(c, double, n, keep)
		push.Remind(c, "next", deliver.After(time.Hour), -2)
		return 0, nil
	})
	saga = workflow.New("saga", func(w workflow.Ctx, list string) (int, error) {
		_, err := workflow.Call(w, "first", push, list, 1)
		if err := errors.Join(err, workflow.Sleep(w, "pause", 100*time.Millisecond)); err != nil {
			return 0, err
		}
		return workflow.Call(w, "second", push, list, 2)
	})
)

type features struct {
	logs  *entity.Client[int]
	lists *entity.Client[[]int]
	sagas *workflow.Runs[string, int]
}

// An eventCheck is a projection's handler that fails a test if an entity's events have a gap.
type eventCheck struct {
	t        *testing.T
	mu       sync.Mutex
	last     map[string]int64
	distinct int
}

func newEventCheck(t *testing.T) *eventCheck { return &eventCheck{t: t, last: map[string]int64{}} }

func (c *eventCheck) config(name string) projection.Config {
	return projection.Config{Name: name, Handler: projection.AtLeastOnce(func(_ context.Context, events []projection.Event) error {
		c.mu.Lock()
		defer c.mu.Unlock()
		for _, e := range events {
			if e.Seq > c.last[e.Entity]+1 {
				c.t.Errorf("%s skipped from %d to %d of %s", name, c.last[e.Entity], e.Seq, e.Entity)
			}
			if e.Seq > c.last[e.Entity] {
				c.last[e.Entity] = e.Seq
				c.distinct++
			}
		}
		return nil
	}, nil)}
}

func (c *eventCheck) count() any {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.distinct
}

// A workload uses every feature on three nodes, while 4 % of the store's writes fail.
type workload struct {
	t               *testing.T
	name            string
	cluster         *troupetest.Cluster[features]
	events, changes *eventCheck

	mu     sync.Mutex
	want   map[string][]int // of each list
	rounds int
}

func (k keyspace) underFaults(t *testing.T) {
	k.runWorkload(t, entity.Sharding{Shards: 12}, func() {})
}

func (k keyspace) ringUnderFaults(t *testing.T) {
	if !*large {
		t.Skip("run make cassandra-large")
	}
	k.runWorkload(t, entity.Sharding{Shards: 12, Ring: new(shard.Ring)}, func() {})
}

// runWorkload kills a node, and then lets faults do more.
func (k keyspace) runWorkload(t *testing.T, sharding entity.Sharding, faults func()) {
	w := &workload{t: t, name: rand.Text(), events: newEventCheck(t), changes: newEventCheck(t), want: map[string][]int{}}
	var percent atomic.Int32
	w.cluster = troupetest.New(t, 3, func(n *troupe.Node) (features, error) {
		must(0, double.Join(n, func(_ context.Context, n int) (int, error) { return 2 * n, nil }, sharding))
		f := features{must(logs.Join(n, sharding)), must(lists.Join(n, sharding)), must(saga.Join(n, sharding))}
		must(projection.Join(n, f.logs, w.events.config("events")))
		must(projection.Join(n, f.lists, w.changes.config("changes")))
		return f, nil
	}, func(_ int, cfg *troupe.Config) {
		cfg.Name, cfg.NoFastFailover, cfg.Log = w.name, true, slog.New(slog.DiscardHandler)
		cfg.Store = k.openFaulty(t, func(request []byte) servertest.Fault { return servertest.FailPercent(int(percent.Load()))(request) })
	})
	percent.Store(4)
	var clients sync.WaitGroup
	var stop atomic.Bool
	for client := range 3 {
		clients.Go(func() {
			for n := 0; (!stop.Load() || n < size(6, 40)) && !t.Failed(); n++ {
				w.round(client, n)
			}
		})
	}
	eventually(t, "progress", true, func() any { return w.events.count().(int) >= 4 })
	w.cluster.Kill(2)
	faults()
	stop.Store(true)
	clients.Wait()
	defer func() {
		if t.Failed() {
			w.explain(k.open(t))
		}
	}()
	w.check(k)
}

// round sends to a list, through an outbox and then directly, and starts a task and a run.
func (w *workload) round(client, n int) {
	list, id := fmt.Sprint("list", client), fmt.Sprint(client, "-", n)
	w.call(id, func(ctx context.Context, f features) error {
		_, err := pass(ctx, f.logs, fmt.Sprint(n%5), hop{list, 2 * n})
		return err
	})
	w.call(id, func(ctx context.Context, f features) error { return push.SendDurable(ctx, f.lists, list, 2*n+1) })
	w.call(id, func(ctx context.Context, f features) error { return work.SendDurable(ctx, f.lists, "task"+id, n) })
	w.call("", func(ctx context.Context, f features) error { return f.sagas.Start(ctx, id, "run"+id) })
	w.mu.Lock()
	w.want[list], w.want["task"+id], w.want["run"+id] = append(w.want[list], 2*n, 2*n+1), []int{2 * n, -1}, []int{1, 2}
	w.rounds++
	w.mu.Unlock()
	if n%2 == 1 { // bounds the open runs
		w.call("", func(ctx context.Context, f features) error {
			_, err := f.sagas.Result(ctx, id)
			return err
		})
	}
}

// explain logs what the nodes wait for, the stored messages, and the unfinished runs.
func (w *workload) explain(db driver.Inbox) {
	ctx, cancel := context.WithTimeout(w.t.Context(), time.Minute)
	defer cancel()
	for node := range 2 {
		w.t.Logf("node %d waits for %+v", node, w.cluster.Node(node).Why().Waits)
	}
	messages, err := db.Messages(ctx, w.name, driver.Position{}, 20)
	w.t.Logf("messages at %d (error: %v):", time.Now().UnixMicro(), err)
	for _, m := range messages {
		w.t.Logf("%s/%s %q due at %d after %d attempts: %s", m.Type, m.Entity, m.Reminder, m.Due, m.Attempts, m.Error)
	}
	for list := range w.want {
		id, isRun := strings.CutPrefix(list, "run")
		if !isRun {
			continue
		}
		run, err := w.cluster.App(0).sagas.Status(ctx, id)
		if run.Status != workflow.Succeeded {
			w.t.Logf("run %s is %+v (error: %v)", id, run, err)
		}
	}
}

func (w *workload) call(key string, f func(context.Context, features) error) {
	for began := time.Now(); ; time.Sleep(100 * time.Millisecond) {
		ctx, cancel := context.WithTimeout(entity.WithKey(w.t.Context(), key), 5*time.Second)
		err := f(ctx, w.cluster.App(int(time.Now().UnixMicro()%2)))
		cancel()
		if err == nil {
			return
		}
		if time.Since(began) > 3*time.Minute {
			w.t.Errorf("call %q: %v", key, err)
			return
		}
	}
}

func (w *workload) check(k keyspace) {
	t, ctx, app, db := w.t, w.t.Context(), w.cluster.App(0), k.open(w.t)
	// The projections come first, because they wake no entity.
	eventually(t, "projected events", w.rounds, w.events.count)
	eventually(t, "projected changes", 6*w.rounds, w.changes.count)
	for id, want := range w.want {
		eventually(t, id, fmt.Sprint(want, nil), func() any { return fmt.Sprint(items(ctx, app.lists, id, 0)) })
	}
	eventually(t, "IDs", slices.Sorted(maps.Keys(w.want)), func() any {
		var ids []string
		for id := range app.lists.IDs(ctx, "") {
			ids = append(ids, id)
		}
		return ids
	})
	listed := func(status workflow.Status) (n int) {
		for _, err := range app.sagas.List(ctx, status, 0) {
			n += must(1, err)
		}
		return n
	}
	eventually(t, "finished runs", w.rounds, func() any { return listed(workflow.Succeeded) })
	if n := listed(workflow.Running) + listed(workflow.Waiting); n > 0 {
		t.Errorf("%d finished runs are listed as open", n)
	}
	eventually(t, "messages, replaced reminders and dead letters", "[] []", func() any {
		due := must(db.Pending(ctx, w.name, driver.Position{}, time.Now().Add(time.Hour).UnixMicro(), driver.MaxPage))
		due = slices.DeleteFunc(due, func(m driver.Message) bool { return m.Type != "list" })
		return fmt.Sprint(must(db.Confirm(ctx, w.name, due)), must(db.DeadLetters(ctx, w.name, 0, 10)))
	})
	t.Logf("%d rounds", w.rounds)
}
