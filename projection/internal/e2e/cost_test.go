//go:build full || acceptance

package e2e

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe/internal/basics/extension"
	"github.com/troupe-go/troupe/projection"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

// A meteredStore counts polls and reads apart.
type meteredStore struct {
	*store.Memory
	polls, reads atomic.Int64
}

func (s *meteredStore) ListProjections(ctx context.Context, cluster string) ([]driver.ProjectionState, error) {
	s.polls.Add(1)
	return s.Memory.ListProjections(ctx, cluster)
}

func (s *meteredStore) ReadEvents(ctx context.Context, r driver.TypeID, after []driver.Offset, limit int) ([][]driver.ShardEvent, error) {
	s.reads.Add(1)
	return s.Memory.ReadEvents(ctx, r, after, limit)
}

// sellFor makes 200 sales a second.
func (a app) sellFor(t testing.TB, d time.Duration) {
	const every = 5 * time.Millisecond
	for i := range int(d / every) {
		must(sellEach(t.Context(), a.client, fmt.Sprint(i%1000), 1))
		time.Sleep(every + time.Microsecond) // no event has the same virtual instant as a poll
	}
}

func TestBusyProjectionsMakeFewRequestsAndStayPrompt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var mu sync.Mutex
		var lags []time.Duration
		takeLags := func() []time.Duration {
			mu.Lock()
			defer mu.Unlock()
			defer func() { lags = nil }()
			return slices.Sorted(slices.Values(lags))
		}
		timed := projection.AtLeastOnce(func(_ context.Context, events []projection.Event) error {
			mu.Lock()
			defer mu.Unlock()
			for _, e := range events {
				lags = append(lags, time.Since(e.Time))
			}
			return nil
		}, nil)
		m, db := newTally(t), &meteredStore{Memory: store.NewMemory()}
		c := start(t, 3, db, projection.Config{Handler: m.handler()})
		for i := range 3 {
			must(projection.Join(c.Node(i), c.App(i).client, projection.Config{Name: "timed", Handler: timed}))
			time.Sleep(100 * time.Millisecond)
		}
		time.Sleep(time.Minute) // rebalancing spreads the workers, and each reads the status when it starts
		a := c.App(0)
		a.sellFor(t, 10*time.Second)
		takeLags()
		db.polls.Store(0)
		db.reads.Store(0)
		a.sellFor(t, 10*time.Second)
		all := takeLags()
		if median := all[len(all)/2]; db.polls.Load() > 3 || db.reads.Load() > 600 || median >= 50*time.Millisecond {
			t.Errorf("2,000 events cost %d polls and %d reads, with a median lag of %v; want at most 3, 600 and 50 ms", db.polls.Load(), db.reads.Load(), median)
		}
		began := time.Now()
		a.catchUp(t)
		if took := time.Since(began); took > 375*time.Millisecond {
			t.Errorf("CatchUp took %v", took)
		}
		equal(t, m.events.Load(), 4000)
		equal(t, m.repeats.Load(), 0)
		takeLags()
		a.sellIn(t, 1, 1)
		time.Sleep(time.Millisecond)
		equal(t, len(takeLags()), 1)
	})
}

func TestEveryNodeSoonReportsWhatHappensToABusyProjection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var broken atomic.Bool
		m := newTally(t)
		c := start(t, 3, store.NewMemory(), projection.Config{Handler: projection.AtLeastOnce(func(ctx context.Context, events []projection.Event) error {
			if broken.Load() && slices.ContainsFunc(events, func(e projection.Event) bool { return e.Entity == "0" }) {
				return errors.New("broken")
			}
			return m.handle(ctx, events)
		}, nil)})
		a := c.App(0)
		wantWaits := func(n int, within time.Duration) {
			t.Helper()
			a.sellFor(t, within)
			for i := range 3 {
				equal(t, len(extension.Open((*projection.Projection)(nil)).Waits(c.Node(i))), n)
			}
		}
		wantWaits(0, 8*time.Second)
		broken.Store(true)
		wantWaits(1, 1500*time.Millisecond)
		broken.Store(false)
		wantWaits(0, 8*time.Second)
		check(a.Pause(t.Context()))
		wantWaits(1, 1100*time.Millisecond)
		check(a.Resume(t.Context()))
		wantWaits(0, 1100*time.Millisecond)
		wantWaits(0, 5*time.Second)
		check(projection.Retire(t.Context(), c.Node(1), "sales"))
		a.sellFor(t, 1500*time.Millisecond)
		handled := m.events.Load()
		a.sellFor(t, time.Second)
		equal(t, m.events.Load(), handled)
	})
}

func TestAReadModelKeepsTheOffsetsOfShardsWithAnyName(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db := must(sql.Open("sqlite3", filepath.Join(t.TempDir(), "db")))
		t.Cleanup(func() { db.Close() })
		must(db.ExecContext(t.Context(), salesTable))
		journal := store.NewMemory()
		c := start(t, 1, journal, projection.Config{Handler: projection.ExactlyOnce(db, addSales, nil)})
		c.App(0).sellIn(t, 1, 1)
		ring := c.App(0).client.Feed().Ring()
		sale := must(journal.Load(t.Context(), ring, []driver.Query{{Entity: "0", Limit: 1}}))[0].Events
		for _, name := range []string{`a"b`, `a\`, "tab\tand space", "zürich"} {
			w := driver.Write{Ownership: driver.Ownership{Shard: ring.Shard(name), Epoch: driver.Epoch{Term: 1}}, Entity: name, Events: sale}
			check(journal.Claim(t.Context(), w.Ownership))
			check(journal.Commit(t.Context(), driver.Batch{Writer: name, Number: 1, Writes: []driver.Write{w}}))
		}
		c.App(0).catchUp(t)
		check(c.Restart(0))
		c.App(0).sellIn(t, 20, 1)
		c.App(0).catchUp(t)
		equal(t, total(t, db), 25)
	})
}

// Both kinds of lag are expected, so neither is a reason to look for lost signals.
func TestGatheringAndASlowHandlerCauseNoMorePolls(t *testing.T) {
	for name, c := range map[string]struct {
		gather, takes time.Duration
		batches       int64
	}{"one second": {time.Second, 0, 84}, "ten seconds": {10 * time.Second, 0, 12}, "slow": {0, 400 * time.Millisecond, 204}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var batches atomic.Int64
				m, db := newTally(t), &meteredStore{Memory: store.NewMemory()}
				a := start(t, 3, db, projection.Config{Gather: c.gather, Handler: projection.AtLeastOnce(func(ctx context.Context, events []projection.Event) error {
					batches.Add(1)
					time.Sleep(c.takes)
					return m.handle(ctx, events)
				}, nil)}).App(0)
				time.Sleep(time.Minute)
				a.sellFor(t, 10*time.Second)
				db.polls.Store(0)
				batches.Store(0)
				a.sellFor(t, 20*time.Second)
				if batches.Load() > c.batches || db.polls.Load() > 12 {
					t.Errorf("20 s had %d batches and %d polls; want at most %d and 12", batches.Load(), db.polls.Load(), c.batches)
				}
				for range 6 {
					a.sellIn(t, 20, 1)
					began := time.Now()
					a.catchUp(t)
					if took := time.Since(began); took > 375*time.Millisecond+2*c.takes {
						t.Errorf("CatchUp took %v", took)
					}
				}
				equal(t, m.events.Load(), 6120)
			})
		})
	}
}
