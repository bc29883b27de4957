//go:build full || acceptance

package e2e

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/projection"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/store/sqlite"
	"github.com/troupe-go/troupe/troupetest"
)

func openSales(t *testing.T) *sql.DB {
	db := must(sql.Open("sqlite3", filepath.Join(t.TempDir(), "db")))
	t.Cleanup(func() { db.Close() })
	db.SetMaxOpenConns(1)
	must(db.ExecContext(t.Context(), salesTable))
	return db
}

// onEachStore also passes a database with the table sales.
func onEachStore(t *testing.T, test func(*testing.T, store.Store, *sql.DB)) {
	t.Run("memory", func(t *testing.T) { synctest.Test(t, func(t *testing.T) { test(t, store.NewMemory(), openSales(t)) }) })
	t.Run("sqlite", func(t *testing.T) {
		t.Parallel()
		s := must(sqlite.Open(t.Context(), sqlite.Config{Path: filepath.Join(t.TempDir(), "store")}))
		t.Cleanup(func() { s.Close() })
		test(t, s, openSales(t))
	})
	t.Run("postgres", func(t *testing.T) {
		t.Parallel()
		_, s, db := openPostgres(t)
		test(t, s, db)
	})
}

// startShops joins no projection.
func startShops(t *testing.T, nodes int, db store.Store) *troupetest.Cluster[app] {
	return troupetest.New(t, nodes, func(n *troupe.Node) (a app, err error) {
		a.client, err = shops.Join(n)
		return a, err
	}, func(_ int, c *troupe.Config) { c.Store = db })
}

func joinOn(c *troupetest.Cluster[app], i int, config projection.Config) app {
	return app{must(projection.Join(c.Node(i), c.App(i).client, config)), c.App(i).client}
}

func counting(n *atomic.Int64) projection.Handler {
	return projection.AtLeastOnce(func(_ context.Context, events []projection.Event) error { n.Add(int64(len(events))); return nil }, nil)
}

func TestAProjectionStartsAtTheEndOnceForTheCluster(t *testing.T) {
	onEachStore(t, func(t *testing.T, s store.Store, db *sql.DB) {
		c := startShops(t, 3, s)
		c.App(0).sellIn(t, 50, 20)
		config := projection.Config{Name: "sales", StartAtEnd: true, Handler: projection.ExactlyOnce(db, addSales, clearSales)}
		var joins sync.WaitGroup
		joins.Go(func() { joinOn(c, 1, config) })
		a := joinOn(c, 0, config)
		a.sellIn(t, 60, 1)
		joins.Wait()
		check(a.Pause(t.Context()))
		a.sellIn(t, 70, 1)
		a = joinOn(c, 2, config) // a later Join skips nothing
		check(a.Resume(t.Context()))
		a.catchUp(t)
		equal(t, total(t, db), 130)
		check(a.Rebuild(t.Context()))
		a.catchUp(t)
		equal(t, total(t, db), 1130)
	})
}

// The first deployment has no node for the workers, so it saves no offset.
func TestTheFirstJoinDecidesWhereAProjectionStarts(t *testing.T) {
	for atEnd, want := range map[bool]int64{true: 10, false: 60} {
		synctest.Test(t, func(t *testing.T) {
			var handled atomic.Int64
			c := startShops(t, 1, store.NewMemory())
			c.App(0).sellIn(t, 10, 5)
			joinOn(c, 0, projection.Config{Name: "mails", Role: "absent", StartAtEnd: atEnd, Handler: counting(&handled)}).sellIn(t, 10, 1)
			check(c.Restart(0))
			joinOn(c, 0, projection.Config{Name: "mails", StartAtEnd: !atEnd, Handler: counting(&handled)}).catchUp(t)
			equal(t, handled.Load(), want)
		})
	}
}

// lostRegistration loses the answer to the first registration.
type lostRegistration struct {
	*store.Memory
	lost atomic.Bool
}

func (s *lostRegistration) RegisterProjection(ctx context.Context, p driver.Projection) error {
	err := s.Memory.RegisterProjection(ctx, p)
	if again := s.lost.Swap(true); again {
		return err
	}
	return store.ErrUnknown
}

func TestAnInterruptedFirstJoinStillStartsAtTheEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var handled atomic.Int64
		c := startShops(t, 1, &lostRegistration{Memory: store.NewMemory()})
		c.App(0).sellIn(t, 10, 5)
		config := projection.Config{Name: "mails", StartAtEnd: true, Handler: counting(&handled)}
		_, err := projection.Join(c.Node(0), c.App(0).client, config)
		equal(t, errors.Is(err, store.ErrUnknown), true)
		a := joinOn(c, 0, config)
		a.sellIn(t, 3, 1)
		a.catchUp(t)
		equal(t, handled.Load(), 3)
	})
}

// prunedWarnings counts log lines.
type prunedWarnings struct{ atomic.Int64 }

func (w *prunedWarnings) Write(line []byte) (int, error) {
	w.Add(int64(strings.Count(string(line), "began without events")))
	return len(line), nil
}

var (
	tills = entity.EventSourced("till", func(*Shop, any) {}, entity.Event[Sold]("sold"), entity.SnapshotEvery(100), entity.KeepEvents(10))
	ring  = entity.Method(tills, "ring", func(_ *Shop, c entity.Ctx, n int) (int, error) {
		for range n {
			c.Emit(Sold{1})
		}
		return 0, nil
	})
)

func TestAProjectionReportsOnlyThePrunedEventsThatItHasMissed(t *testing.T) {
	onEachStore(t, func(t *testing.T, s store.Store, _ *sql.DB) {
		var warnings prunedWarnings
		c := troupetest.New(t, 1, func(n *troupe.Node) (a app, err error) {
			a.client, err = tills.Join(n, entity.Sharding{Shards: 1})
			return a, err
		}, func(_ int, c *troupe.Config) { c.Store, c.Log = s, slog.New(slog.NewTextHandler(&warnings, nil)) })
		ringAll := func(times int) {
			for i := range 10 * times {
				must(ring(t.Context(), c.App(0).client, fmt.Sprint(i%10), 30))
			}
		}
		var handled atomic.Int64
		want := func(a app, missed bool) {
			t.Helper()
			a.catchUp(t)
			equal(t, must(a.Status(t.Context())).MissedPruned, missed)
			equal(t, warnings.Load() > 0, missed)
		}
		ringAll(1)
		check(errors.Join(c.App(0).client.Erase(t.Context(), "0"), c.App(0).client.Erase(t.Context(), "5")))
		ringAll(1) // creates them again
		early := joinOn(c, 0, projection.Config{Name: "early", Handler: counting(&handled)})
		want(early, false)
		check(early.Pause(t.Context()))
		ringAll(7) // what is pruned now is retained for it
		check(early.Resume(t.Context()))
		want(early, false)
		equal(t, handled.Load(), 2640)
		must(s.ReleaseEvents(t.Context(), c.App(0).client.Feed().Ring(), 5000))

		atEnd := joinOn(c, 0, projection.Config{Name: "end", StartAtEnd: true, Handler: counting(&handled)})
		ringAll(1)
		want(atEnd, false)
		want(joinOn(c, 0, projection.Config{Name: "late", Handler: counting(&handled)}), true)
		wantHTTP(t, c.Node(0), "GET", "/projections/late", `"missedPruned":true`)
		equal(t, must(early.Status(t.Context())).MissedPruned, false)
	})
}

// The deletion leaves a gap. The other till's events are pruned while they wait for the projection, and fill several batches.
func TestEventsThatArePrunedDuringACatchUpAreNotMissed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db := store.NewMemory()
		c := troupetest.New(t, 1, func(n *troupe.Node) (a app, err error) {
			a.client, err = tills.Join(n, entity.Sharding{Shards: 1})
			return a, err
		}, func(_ int, c *troupe.Config) { c.Store = db })
		client := c.App(0).client
		must(ring(t.Context(), client, "closed", 5))
		check(client.Erase(t.Context(), "closed"))
		var handled atomic.Int64
		joinOn(c, 0, projection.Config{Name: "sales", Role: "absent", Handler: counting(&handled)})
		for range 50 {
			must(ring(t.Context(), client, "open", 50))
		}
		check(c.Restart(0))
		a := joinOn(c, 0, projection.Config{Name: "sales", Handler: counting(&handled)})
		a.catchUp(t)
		equal(t, handled.Load(), 2500)
		equal(t, must(a.Status(t.Context())).MissedPruned, false)
	})
}

func TestPrunedEventsAreReportedAfterKeepEventsIsRemoved(t *testing.T) {
	for name, keeps := range map[string]bool{"pruned": true, "only erased": false} {
		t.Run(name, func(t *testing.T) {
			onEachStore(t, func(t *testing.T, s store.Store, _ *sql.DB) { rebuildWithoutKeepEvents(t, s, keeps) })
		})
	}
}

// rebuildWithoutKeepEvents rebuilds a projection and adds another, after a first version that may have had the option.
func rebuildWithoutKeepEvents(t *testing.T, s store.Store, kept bool) {
	unpruned := entity.EventSourced("till", func(*Shop, any) {}, entity.Event[Sold]("sold"), entity.SnapshotEvery(100))
	ringUnpruned := entity.Method(unpruned, "ring", func(_ *Shop, c entity.Ctx, n int) (int, error) {
		for range n {
			c.Emit(Sold{1})
		}
		return 0, nil
	})
	typ, sell := tills, ring
	if !kept {
		typ, sell = unpruned, ringUnpruned
	}
	c := troupetest.New(t, 1, func(n *troupe.Node) (a app, err error) {
		a.client, err = typ.Join(n, entity.Sharding{Shards: 4})
		return a, err
	}, func(_ int, c *troupe.Config) { c.Store = s })
	nothing := func(context.Context) error { return nil }
	config := projection.Config{Name: "sales", Handler: projection.AtLeastOnce(func(context.Context, []projection.Event) error { return nil }, nothing)}
	a := joinOn(c, 0, config)
	for i := range 50 {
		must(sell(t.Context(), a.client, fmt.Sprint(i%10), 50))
		if i%7 == 0 { // most of these are created again
			check(a.client.Erase(t.Context(), fmt.Sprint(i%10)))
		}
	}
	a.catchUp(t)
	must(s.ReleaseEvents(t.Context(), a.client.Feed().Ring(), 5000))
	equal(t, must(a.Status(t.Context())).MissedPruned, false)

	typ = unpruned
	check(c.Leave(0))
	check(c.Restart(0))
	rebuilt := joinOn(c, 0, config)
	check(rebuilt.Rebuild(t.Context()))
	config.Name = "new"
	for _, a := range []app{rebuilt, joinOn(c, 0, config)} {
		a.catchUp(t)
		equal(t, must(a.Status(t.Context())).MissedPruned, kept)
	}
}

// The latest change of a Stored entity has its whole state, so the older ones are not missed.
func TestTheOldChangesOfAStoredTypeAreNotMissed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		typ := entity.Stored[Shop]("shop", entity.Changes())
		add := entity.Method(typ, "add", func(s *Shop, _ entity.Ctx, n int) (int, error) { s.Items += n; return 0, nil })
		c := troupetest.New(t, 1, func(n *troupe.Node) (a app, err error) {
			a.client, err = typ.Join(n)
			return a, err
		}, func(_ int, c *troupe.Config) { c.Store = store.NewMemory() })
		for range 200 {
			must(add(t.Context(), c.App(0).client, "oslo", 1))
		}
		var handled atomic.Int64
		a := joinOn(c, 0, projection.Config{Name: "sales", Handler: counting(&handled)})
		a.catchUp(t)
		equal(t, handled.Load() < 200, true)
		equal(t, must(a.Status(t.Context())).MissedPruned, false)
	})
}

// countedLoads counts the requests that load entities.
type countedLoads struct {
	*store.Memory
	loads atomic.Int64
}

func (s *countedLoads) Load(ctx context.Context, r driver.TypeID, queries []driver.Query) ([]driver.History, error) {
	s.loads.Add(1)
	return s.Memory.Load(ctx, r, queries)
}

// An entity that is created after a purge, or again after its deletion, does not begin with event 1. It looks like a pruned one
// until its snapshot is read.
func TestANewProjectionLooksForPrunedEventsInFewRequests(t *testing.T) {
	const entities = 2000
	for name, purges := range map[string]bool{"after a purge": true, "created again": false} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				typ := entity.EventSourced("cart", func(*Shop, any) {}, entity.Event[Sold]("sold"), entity.Purge())
				add := entity.Method(typ, "add", func(_ *Shop, c entity.Ctx, n int) (int, error) { c.Emit(Sold{n}); return 0, nil })
				db := &countedLoads{Memory: store.NewMemory()}
				c := troupetest.New(t, 1, func(n *troupe.Node) (a app, err error) {
					a.client, err = typ.Join(n, entity.Sharding{Shards: 1})
					return a, err
				}, func(_ int, c *troupe.Config) { c.Store = db })
				client, erased := c.App(0).client, entities
				if purges {
					erased = 1
				}
				for i := range erased {
					must(add(t.Context(), client, fmt.Sprint(i), 1))
					check(client.Erase(t.Context(), fmt.Sprint(i)))
				}
				for floor := int64(0); purges && floor == 0; {
					time.Sleep(time.Hour)
					floor = must(db.Load(t.Context(), client.Feed().Ring(), []driver.Query{{Entity: "none", Limit: 1, Snapshot: true}}))[0].Floor
				}
				for i := range entities {
					must(add(t.Context(), client, fmt.Sprint(i), 1))
				}
				must(db.ReleaseEvents(t.Context(), client.Feed().Ring(), 5000))
				db.loads.Store(0)
				var handled atomic.Int64
				a := joinOn(c, 0, projection.Config{Name: "sales", Handler: counting(&handled)})
				a.catchUp(t)
				equal(t, handled.Load() >= entities, true)
				equal(t, must(a.Status(t.Context())).MissedPruned, false)
				if got := db.loads.Load(); got > 12 {
					t.Errorf("the projection made %d loads for %d entities, want at most 12", got, entities)
				}
			})
		})
	}
}
