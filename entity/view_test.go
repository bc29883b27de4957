//go:build full || acceptance

package entity_test

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/projection"
	"github.com/troupe-go/troupe/shard"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/store/storetest"
	"github.com/troupe-go/troupe/troupetest"
)

// A watched is an app with a view.
type watched struct {
	*app
	sum   entity.ViewOp[counter, entity.None, int]
	erase entity.Op[counter, entity.None, entity.None]
	views atomic.Int64
}

func newWatched(a *app) *watched {
	w := &watched{app: a}
	w.sum = entity.View(a.typ, "sum", func(c *counter, _ entity.None) (int, error) {
		if w.views.Add(1); c.Sum == 13 {
			return 0, ErrFunds
		}
		return c.Sum, nil
	})
	w.erase = entity.Method(a.typ, "erase", func(_ *counter, c entity.Ctx, _ entity.None) (entity.None, error) {
		c.Delete()
		return entity.None{}, nil
	})
	return w
}

func (w *watched) join(nodes int, sharding entity.Sharding) {
	w.Cluster = troupetest.New(w.t, nodes, func(n *troupe.Node) (*entity.Client[counter], error) { return w.typ.Join(n, sharding) },
		func(_ int, c *troupe.Config) { c.Store, c.Roles = w.db, nil })
}

// watch returns a function that returns the updates since its last call.
func (w *watched) watch(ctx context.Context, client *entity.Client[counter], after int64) func() string {
	var mu sync.Mutex
	var seen string
	go func() {
		for u, err := range w.sum.Watch(ctx, client, "a", entity.None{}, after) {
			mu.Lock()
			if seen += fmt.Sprint(u); err != nil {
				seen += err.Error()
			}
			mu.Unlock()
		}
	}()
	return func() (since string) {
		time.Sleep(time.Second)
		mu.Lock()
		defer mu.Unlock()
		since, seen = seen, ""
		return since
	}
}

func TestWatchShowsOnlyCommittedState(t *testing.T) {
	bothKinds(t, func(t *testing.T, a *app) {
		w := newWatched(a)
		w.start(1, nil)
		updates := w.watch(t.Context(), w.App(0), 0)
		equal(t, updates(), "{0 0 false}")
		w.db.commits.Set(storetest.LoseRequest)
		go func() { _, _ = w.add(t.Context(), w.App(0), "a", 5) }()
		equal(t, updates(), "")
		late, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err := w.sum(late, w.App(0), "a", entity.None{})
		equal(t, errors.Is(err, context.DeadlineExceeded), true)
		w.db.commits.Set(storetest.None)
		time.Sleep(15 * time.Second)
		equal(t, updates(), "{1 5 false}")
		w.expect("", -9, ErrFunds)
		equal(t, updates(), "")
		w.expect("", 8, 13)
		equal(t, updates(), "{2 0 false}"+ErrFunds.Error())
		_, err = w.erase(t.Context(), w.App(0), "a", entity.None{})
		equal(t, err, nil)
		equal(t, updates(), "{3 0 true}")
		w.expect("", 1, 1)
		equal(t, updates(), "{4 1 false}")

		equal(t, w.watch(t.Context(), w.App(0), 4)(), "")
		equal(t, w.watch(t.Context(), w.App(0), 2)(), "{3 0 true}{4 1 false}")
		equal(t, w.watch(t.Context(), w.App(0), 0)(), "{4 1 false}")
		contains(t, w.watch(t.Context(), w.App(0), 5)(), entity.ErrCursor.Error(), "it is 5, and the entity is at 4")
		contains(t, w.watch(t.Context(), w.App(0), -1)(), "negative")
	})
}

func TestWatchContinuesOverFaults(t *testing.T) {
	bothAuthorities(t, func(t *testing.T, sharding entity.Sharding) {
		w := newWatched(newApp(t, true))
		sharding.Role, sharding.Idle = "host", 3*time.Second
		w.Cluster = troupetest.New(t, 5, func(n *troupe.Node) (*entity.Client[counter], error) { return w.typ.Join(n, sharding) },
			func(i int, c *troupe.Config) {
				if c.Store = w.db; i >= 3 {
					c.Roles = []string{"host"}
				}
			})
		region := w.App(0).Region()
		host := func() int {
			home, _ := region.Home(region.ShardOf("a"))
			return w.Index(home)
		}
		updates := w.watch(t.Context(), w.App(0), 0)
		var followed atomic.Int64
		go func() {
			for e, err := range projection.Follow(t.Context(), w.App(2), "a", 0) {
				if err == nil && e.Seq != followed.Add(1) {
					t.Errorf("event %d is number %d", e.Seq, followed.Load())
				}
			}
		}()
		time.Sleep(10 * time.Second)
		equal(t, updates(), "{0 0 false}")
		for i, fault := range []func(){
			func() { time.Sleep(10 * time.Second) }, // passivation
			func() {
				at, began := host(), time.Now()
				equal(t, w.Leave(at), nil)
				equal(t, time.Since(began) < 8*time.Second, true)
				equal(t, w.Restart(at), nil)
			},
			func() { at := host(); w.Kill(at); equal(t, w.Restart(at), nil) },
			func() { w.Kill(3); w.Kill(4); equal(t, errors.Join(w.Restart(3), w.Restart(4)), nil) },
			func() { w.Partition(host()) },
		} {
			fault()
			sum, err := w.add(entity.WithKey(t.Context(), fmt.Sprint(i)), w.App(1).WithTimeout(time.Minute), "a", 1)
			equal(t, err, nil)
			equal(t, updates(), fmt.Sprintf("{%d %[1]d false}", sum))
			equal(t, followed.Load(), int64(sum))
		}
	})
}

func TestWatchersShareARequestAndLeaveNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWatched(newApp(t, true))
		var loads atomic.Int64
		w.db.alter = func(driver.Query, *driver.History) { loads.Add(1) }
		w.join(1, entity.Sharding{})
		w.expect("", 1, 1)
		time.Sleep(time.Second)
		before := runtime.NumGoroutine()
		ctx, cancel := context.WithCancel(t.Context())
		var seen atomic.Int64
		for i := range 200 {
			go func() {
				for _, err := range w.sum.Watch(ctx, w.App(0), "a", entity.None{}, 1) {
					if err != nil {
						return
					}
					if seen.Add(1); i == 0 {
						<-ctx.Done() // a reader that pauses
					}
				}
			}()
		}
		time.Sleep(time.Second)
		meter := observe.Of(w.Node(0)).Meter("counter")
		equal(t, meter.Watches.Load(), 1)
		loads.Store(0)
		time.Sleep(10 * time.Minute)
		equal(t, loads.Load(), 0)
		for sum := 2; sum <= 3; sum++ {
			w.expect("", 1, sum)
			time.Sleep(time.Second)
		}
		equal(t, seen.Load(), 399)
		equal(t, w.views.Load(), 2)
		cancel()
		time.Sleep(time.Second)
		equal(t, meter.Watches.Load(), 0)
		if extra := runtime.NumGoroutine() - before; extra > 10 { // the scheduler's workers vary
			t.Errorf("%d goroutines are left", extra)
		}
	})
}

func TestFollowResumesAndNamesAGap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWatched(newApp(t, true, entity.SnapshotEvery(50), entity.KeepEvents(50)))
		w.join(2, entity.Sharding{})
		go func() {
			for i := range 200 {
				time.Sleep(time.Millisecond)
				w.expect("", 1, i+1)
			}
		}()
		var cursor int64
		for turn := 0; cursor < 200; turn++ {
			for e, err := range projection.Follow(t.Context(), w.App(turn%2), "a", cursor) {
				if cursor++; err != nil || e.Seq != cursor || e.Value != 1 {
					t.Fatalf("got %+v, %v; want event %d", e, err, cursor)
				}
				if cursor%7 == 0 || cursor == 200 {
					break
				}
			}
		}
		next := func(after int64) (projection.Event, error) {
			for e, err := range projection.Follow(t.Context(), w.App(0), "a", after) {
				return e, err
			}
			return projection.Event{}, errors.New("the loop ended without a value")
		}
		_, err := next(3)
		equal(t, errors.Is(err, projection.ErrGap), true)
		_, err = w.erase(t.Context(), w.App(0), "a", entity.None{})
		equal(t, err, nil)
		e, err := next(200)
		equal(t, err, nil)
		equal(t, e, projection.Event{Entity: "a", Seq: 201, Value: projection.Deleted{}})
		_, err = next(199)
		equal(t, errors.Is(err, projection.ErrGap), true)
		w.expect("", 7, 7)
		e, _ = next(201)
		equal(t, e.Value, any(7))
	})
}

func TestWatchEndsWithItsNodeOrABadID(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWatched(newApp(t, false))
		w.join(1, entity.Sharding{})
		for _, err := range w.sum.Watch(t.Context(), w.App(0), "", entity.None{}, 0) {
			equal(t, errors.Is(err, shard.ErrNoID), true)
		}
		updates := w.watch(t.Context(), w.App(0), 0)
		equal(t, updates(), "{0 0 false}")
		equal(t, w.Leave(0), nil)
		contains(t, updates(), shard.ErrEnded.Error())
	})
}

func TestWatchWaitsForANodeWithItsView(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		old, w := newApp(t, false), newWatched(newApp(t, false))
		var joined atomic.Int32
		c := troupetest.New(t, 2, func(n *troupe.Node) (*entity.Client[counter], error) {
			if joined.Add(1) == 2 {
				return old.typ.Join(n, entity.Sharding{Role: "host"})
			}
			return w.typ.Join(n, entity.Sharding{Role: "host"})
		}, func(i int, c *troupe.Config) { c.Store, c.Roles = w.db, [][]string{nil, {"host"}}[i] })
		updates := w.watch(t.Context(), c.App(0), 0)
		time.Sleep(10 * time.Second)
		equal(t, updates(), "")
		contains(t, waitsOf(c.Node(0), entity.WaitWatch), `1 watches of type "counter"`, `has no view`)
		equal(t, errors.Join(c.Leave(1), c.Restart(1)), nil)
		time.Sleep(10 * time.Second)
		equal(t, updates(), "{0 0 false}")
		equal(t, waitsOf(c.Node(0), entity.WaitWatch), "")
	})
}

func TestFaultyViewsChangeNothing(t *testing.T) {
	for name, typ := range map[string]*entity.Type[counter]{
		"in memory": entity.InMemory[counter]("counter"), "stored": entity.Stored[counter]("counter"),
		"event-sourced": entity.EventSourced("counter", (*counter).apply, entity.Event[int]("added")),
	} {
		bubble(t, name, func(t *testing.T) {
			view := entity.View(typ, "view", func(c *counter, n int) (int, error) {
				c.Sum += 10 / n
				return c.Sum, nil
			})
			sandbox := entity.NewStrictSandbox()
			defer sandbox.Close()
			client, err := typ.In(sandbox)
			equal(t, err, nil)
			_, err = view(t.Context(), client, "a", 0)
			contains(t, fmt.Sprint(err), "a view panicked: view of counter/a")
			_, err = view(t.Context(), client, "a", 1)
			equal(t, errors.Is(err, entity.ErrViewChanged), true)
			if name == "in memory" {
				for _, err := range view.Watch(t.Context(), client, "a", 1, 0) {
					equal(t, errors.Is(err, entity.ErrViewChanged), true)
				}
				return
			}
			for _, n := range []int{11, 12} { // a view ignores the key
				sum, err := view(entity.WithKey(t.Context(), "k"), client, "a", n)
				equal(t, err, nil)
				equal(t, sum, 0)
			}
		})
	}
}

func TestDependenciesBelongToTheirNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		typ := entity.Stored[int]("priced")
		var effect atomic.Value
		price := entity.Method(typ, "price", func(calls *int, c entity.Ctx, _ entity.None) (string, error) {
			*calls++
			c.AfterCommit(func(ctx context.Context) { effect.Store(entity.Get[fmt.Stringer](ctx)) })
			return fmt.Sprint(entity.Get[fmt.Stringer](c), " ", *calls), nil
		})
		for _, value := range []time.Duration{time.Second, time.Minute} {
			sandbox := entity.NewStrictSandbox()
			defer sandbox.Close()
			client, _ := typ.In(sandbox)
			ctx := entity.WithKey(t.Context(), "k")
			_, err := price(ctx, client, "a", entity.None{})
			equal(t, errors.Is(err, entity.ErrNotProvided), true)
			contains(t, err.Error(), "entity.Provide[fmt.Stringer]")
			entity.Provide[fmt.Stringer](sandbox, value)
			got, err := price(ctx, client, "a", entity.None{})
			equal(t, err, nil)
			equal(t, got, value.String()+" 1")
			equal(t, effect.Load(), any(value))
		}
	})
}

func TestSandboxReturnsItsDeadLetters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newApp(t, false)
		timer := entity.Method(a.typ, "timer", func(_ *counter, c entity.Ctx, n int) (int, error) {
			a.add.After(c, "t", time.Second, n)
			return 0, nil
		})
		sandbox := entity.NewStrictSandbox()
		defer sandbox.Close()
		client, _ := a.typ.In(sandbox)
		equal(t, a.add.SendDurable(t.Context(), client, "a", -1), nil)
		_, err := timer(t.Context(), client, "b", -1)
		equal(t, err, nil)
		time.Sleep(time.Minute)
		equal(t, fmt.Sprint(sandbox.DeadLetters()), fmt.Sprintf("[{counter/a add 1 %v} {counter/b add 1 %[1]v}]", ErrFunds))
	})
}
