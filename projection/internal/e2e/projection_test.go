package e2e

import (
	"context"
	"errors"
	"fmt"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/testing/tier"
	"github.com/troupe-go/troupe/manage"
	"github.com/troupe-go/troupe/persist"
	"github.com/troupe-go/troupe/projection"
	"github.com/troupe-go/troupe/shard"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/store/storetest"
	"github.com/troupe-go/troupe/troupetest"
	"github.com/troupe-go/troupe/wire"
)

var (
	sellEach = entity.Method(shops, "each", func(s *Shop, c entity.Ctx, n int) (int, error) {
		for range n {
			c.Emit(Sold{1})
		}
		return s.Items, nil
	})
	closeShop = entity.Method(shops, "close", func(_ *Shop, c entity.Ctx, n int) (int, error) {
		c.Emit(Sold{n})
		c.Delete()
		return 0, nil
	})
)

// A tally is an idempotent read model that fails the test if an event is skipped.
type tally struct {
	t               testing.TB
	mu              sync.Mutex
	seq             map[string]int64
	events, repeats atomic.Int64
}

func newTally(t testing.TB) *tally { return &tally{t: t, seq: map[string]int64{}} }

func (m *tally) handle(_ context.Context, events []projection.Event) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, e := range events {
		switch last := m.seq[e.Entity]; {
		case e.Seq <= last:
			m.repeats.Add(1)
		case e.Seq > last+1:
			m.t.Errorf("%s: event %d follows %d", e.Entity, e.Seq, last)
		default:
			m.seq[e.Entity]++
			m.events.Add(1)
		}
	}
	return nil
}

func (m *tally) reset(context.Context) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	clear(m.seq)
	m.events.Store(0)
	return nil
}

func (m *tally) handler() projection.Handler { return projection.AtLeastOnce(m.handle, m.reset) }

type app struct {
	*projection.Projection
	client *entity.Client[Shop]
}

func (a app) sellIn(t testing.TB, shops, each int) {
	for i := range shops {
		must(sellEach(t.Context(), a.client, fmt.Sprint(i), each))
	}
}

func (a app) catchUp(t testing.TB) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if err := a.CatchUp(ctx); err != nil {
		t.Fatalf("%v: %+v", err, must(a.Status(t.Context())))
	}
}

func start(t testing.TB, nodes int, db store.Store, c projection.Config) *troupetest.Cluster[app] {
	c.Name = "sales"
	return troupetest.New(t, nodes, func(n *troupe.Node) (a app, err error) {
		if a.client, err = shops.Join(n); err == nil {
			a.Projection, err = projection.Join(n, a.client, c)
		}
		return a, err
	}, func(_ int, c *troupe.Config) { c.Store = db })
}

func equal[T comparable](t testing.TB, got, want T) {
	t.Helper()
	if got != want {
		t.Fatalf("got %v, want %v", got, want)
	}
}

func wantHTTP(t *testing.T, n *troupe.Node, method, path, want string) {
	t.Helper()
	const token = "0123456789abcdefgh"
	path, operation, _ := strings.Cut(path, " ")
	r, w := httptest.NewRequestWithContext(t.Context(), method, path, strings.NewReader("operation="+operation)), httptest.NewRecorder()
	r.Header.Set("Authorization", "Bearer "+token)
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	must(manage.Handler(n, manage.Options{Token: token, OpenReads: true})).ServeHTTP(w, r)
	if got := fmt.Sprint(w.Code, w.Body); !strings.Contains(got, want) {
		t.Fatalf("%s %s = %s, want %s", method, path, got, want)
	}
}

// A countingStore counts the queries of projections.
type countingStore struct {
	*store.Memory
	queries atomic.Int64
}

func (s *countingStore) ListProjections(ctx context.Context, cluster string) ([]driver.ProjectionState, error) {
	s.queries.Add(1)
	return s.Memory.ListProjections(ctx, cluster)
}

func (s *countingStore) Offsets(ctx context.Context, id driver.ProjectionID) ([]driver.Offset, error) {
	s.queries.Add(1)
	return s.Memory.Offsets(ctx, id)
}

func (s *countingStore) SaveOffsets(ctx context.Context, c driver.Checkpoint) error {
	s.queries.Add(1)
	return s.Memory.SaveOffsets(ctx, c)
}

func (s *countingStore) ReadEvents(ctx context.Context, r driver.TypeID, after []driver.Offset, limit int) ([][]driver.ShardEvent, error) {
	s.queries.Add(1)
	return s.Memory.ReadEvents(ctx, r, after, limit)
}

func TestWorkersSpreadWakeAndIdle(t *testing.T) {
	tier.Need(t, tier.Full)
	synctest.Test(t, func(t *testing.T) {
		m, db := newTally(t), &countingStore{Memory: store.NewMemory()}
		c := start(t, 3, db, projection.Config{Handler: m.handler()})
		time.Sleep(time.Minute)
		for i := range 3 {
			if workers := shard.Regions(c.Node(i))[0]; workers.TypeName() != "projection.sales" || workers.Stats().Entities() == 0 {
				t.Errorf("node %d has no worker", i)
			}
		}
		c.App(1).sellIn(t, 200, 1)
		time.Sleep(20 * time.Millisecond)
		equal(t, m.events.Load(), 200)
		check(c.Leave(0))
		time.Sleep(20 * time.Second)
		synctest.Wait()
		db.queries.Store(0)
		time.Sleep(10 * time.Second)
		synctest.Wait()
		equal(t, db.queries.Load(), 2) // 200 events allow each node a poll every 10 s
		equal(t, m.repeats.Load(), 0)
	})
}

func TestNoEventIsSkippedUnderFaults(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, db := newTally(t), storetest.NewFaulty(store.NewMemory())
		c := start(t, 3, db, projection.Config{Handler: projection.AtLeastOnce(func(ctx context.Context, events []projection.Event) error {
			select {
			case <-ctx.Done():
				return ctx.Err()
			case <-time.After(300 * time.Millisecond):
				return m.handle(ctx, events)
			}
		}, nil)})
		for i, fault := range []storetest.Fault{storetest.LoseAnswer, storetest.LoseRequest, storetest.Delay} {
			c.App(i).sellIn(t, 20, 30)
			db.Set(fault)
			time.Sleep(2 * time.Second)
			db.Set(storetest.None)
			c.Kill(i)
			check(c.Restart(i))
			db.Deliver(t.Context())
		}
		c.App(0).catchUp(t)
		equal(t, m.events.Load(), 1800)
		wantHTTP(t, c.Node(0), "PUT", "/projections/sales rebuild", "409")
	})
}

func TestWorkersLeaveASilentHostWithinFiveSeconds(t *testing.T) {
	tier.Need(t, tier.Full)
	for silent := range 3 {
		synctest.Test(t, func(t *testing.T) {
			m := newTally(t)
			c := start(t, 3, store.NewMemory(), projection.Config{Handler: m.handler()})
			time.Sleep(time.Minute)
			c.Partition(silent)
			c.Kill(silent)
			began := time.Now()
			c.App((silent+1)%3).sellIn(t, 50, 1)
			time.Sleep(5*time.Second - time.Since(began))
			equal(t, m.events.Load(), 50)
		})
	}
}

func TestFailingEventBlocksOnlyItsShard(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var fixed atomic.Bool
		m := newTally(t)
		c := start(t, 2, store.NewMemory(), projection.Config{Workers: 1, Handler: projection.AtLeastOnce(func(ctx context.Context, events []projection.Event) error {
			for _, e := range events {
				if e.Entity == "3" && e.Seq == 7 && !fixed.Load() {
					panic("bad\x00row")
				}
			}
			return m.handle(ctx, events)
		}, nil)})
		c.App(0).sellIn(t, 10, 10)
		time.Sleep(10 * time.Second)
		equal(t, m.events.Load(), 96)
		for i := range 2 {
			wantHTTP(t, c.Node(i), "GET", "/why", `4 unread events, is failing: event 7 of \"3\": panic: bad row`)
		}
		fixed.Store(true)
		time.Sleep(10 * time.Second)
		equal(t, m.events.Load(), 100)
		wantHTTP(t, c.Node(1), "GET", "/why", `"waits":[]`)
	})
}

func TestPauseRetainsDeletedEvents(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newTally(t)
		c := start(t, 1, store.NewMemory(), projection.Config{Handler: m.handler()})
		wantHTTP(t, c.Node(0), "PUT", "/projections/sales Pause", `"mode":"paused"`)
		check(c.Restart(0))
		a, n := c.App(0), c.Node(0)
		a.sellIn(t, 2, 3)
		must(closeShop(t.Context(), a.client, "0", 1))
		time.Sleep(70 * time.Second)
		wantHTTP(t, n, "GET", "/projections", `"events":7,"unread":7,"progress":0,"lagSeconds":70`)
		wantHTTP(t, n, "PUT", "/projections/sales resume", "200")
		a.catchUp(t)
		equal(t, m.events.Load(), 7)

		time.Sleep(70 * time.Second) // the deleted events are released
		wantHTTP(t, n, "PUT", "/projections/sales rebuild", `"generation":2`)
		a.catchUp(t)
		equal(t, m.events.Load(), 3)
		wantHTTP(t, n, "GET", "/projections/sales", `"progress":1,`)
		wantHTTP(t, n, "PUT", "/projections/sales retire", `"mode":"retired"`)
		wantHTTP(t, n, "PUT", "/projections/sales stop", "400")
		wantHTTP(t, n, "PUT", "/projections/%00 retire", "404")
		wantHTTP(t, n, "PUT", "/projections/other pause", "404")
	})
}

func TestRebuildWaitsForRunningHandlers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newTally(t)
		c := start(t, 2, store.NewMemory(), projection.Config{Handler: projection.AtLeastOnce(func(ctx context.Context, events []projection.Event) error {
			if events[0].Entity == "1" {
				time.Sleep(3 * time.Second)
			}
			return m.handle(ctx, events)
		}, m.reset)})
		a := c.App(1)
		a.sellIn(t, 2, 1500)
		a.catchUp(t)
		a.sellIn(t, 2, 1)
		time.Sleep(time.Second)
		check(a.Rebuild(t.Context()))
		a.catchUp(t)
		equal(t, m.events.Load(), 3002)
		var seq int64 = 10
		for e, err := range projection.Events(t.Context(), a.client, "1", seq) {
			seq++
			equal(t, must(e, err).Seq, seq)
		}
		equal(t, seq, 1501)
	})
}

// The writer uses another Journal, like a node without the projection, so only polling finds events.
func TestPersistSourceIsPolled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newTally(t)
		n := start(t, 1, store.NewMemory(), projection.Config{Handler: m.handler()}).Node(0)
		model := persist.Model[int]{Name: "till", Apply: func(*int, any) {}, Options: persist.Options{
			Formats: []persist.Format{persist.Event[Sold]("sold")}, SnapshotEvery: 2, KeepEvents: 1,
		}}
		journal := must(persist.Open(n, model))
		p := must(projection.Join(n, must(persist.Open(n, model)), projection.Config{Name: "tills", Handler: m.handler()}))
		tills := must(shard.Join(n, shard.Type[Sold]{
			Name: "till", Protocol: wire.MustProtocol[Sold](wire.Message("sold", Sold{})),
			Start: func(c *actor.Ctx[Sold]) (actor.Behavior[Sold], error) {
				e, err := persist.Recover(c, journal)
				return func(_ *actor.Ctx[Sold], m Sold) error {
					return e.Handle(persist.Command{}, func(tx *persist.Tx[int]) ([]byte, error) { tx.Emit(m); return nil, nil }, nil)
				}, err
			},
		}))
		time.Sleep(5 * time.Second)
		for range 10 {
			check(tills.Ref("a").Tell(t.Context(), Sold{}))
		}
		time.Sleep(2 * time.Second)
		equal(t, m.events.Load(), 10)
		equal(t, errors.Is(p.Rebuild(t.Context()), projection.ErrNoRebuild), true)

		for want, c := range map[string]projection.Config{
			"new name": {Name: "sales", Handler: m.handler()}, "letters": {Name: "a/b"}, "nil": {Name: "a"},
			"workers": {Name: "a", Handler: m.handler(), Workers: -1}, "Gather": {Name: "a", Handler: m.handler(), Gather: time.Minute},
		} {
			_, err := projection.Join(n, journal, c)
			equal(t, strings.Contains(fmt.Sprint(err), want), true)
		}
		_, err := projection.Join(n, must(entity.Stored[int]("plain").Join(n)), projection.Config{})
		equal(t, errors.Is(err, projection.ErrNoEvents), true)
	})
}
