//go:build full || acceptance

package e2e

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"maps"
	"math"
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
	"github.com/troupe-go/troupe/troupetest"
)

func TestSalesAreSummed(t *testing.T) {
	db := must(sql.Open("sqlite3", filepath.Join(t.TempDir(), "test.db")))
	defer db.Close()
	must(db.ExecContext(t.Context(), salesTable))
	sandbox := entity.NewStrictSandbox()
	defer sandbox.Close()
	ctx := must(entity.Join(t.Context(), sandbox, entity.Sharding{}, shops))
	sales := must(projection.In(sandbox, shops.From(ctx), projection.Config{
		Name:    "sales",
		Handler: projection.ExactlyOnce(db, addSales, clearSales),
	}))

	must(sell(ctx, shops, "oslo", 2))
	must(sell(ctx, shops, "oslo", 5))
	check(sales.CatchUp(ctx))
	var items int
	check(db.QueryRowContext(t.Context(), `SELECT items FROM sales`).Scan(&items))
	if items != 7 {
		t.Errorf("%d items, want 7", items)
	}
}

func salesInMemory(t testing.TB) *sql.DB {
	db := must(sql.Open("sqlite3", ":memory:"))
	t.Cleanup(func() { db.Close() })
	db.SetMaxOpenConns(1)
	must(db.ExecContext(context.Background(), salesTable))
	return db
}

func TestASandboxProjectionIsOperatedLikeANodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, db, sandbox := t.Context(), salesInMemory(t), entity.NewStrictSandbox()
		defer sandbox.Close()
		client := must(shops.In(sandbox))
		want := func(when string, items int) {
			t.Helper()
			time.Sleep(time.Minute)
			if got := total(t, db); got != items {
				t.Fatalf("%s: %d items, want %d", when, got, items)
			}
		}
		for range 2500 {
			must(sell(ctx, client, "oslo", 1))
		}
		errUnlucky := errors.New("unlucky")
		buggy := func(ctx context.Context, tx *sql.Tx, events []projection.Event) error {
			check(addSales(ctx, tx, events))
			for _, e := range events {
				switch e.Value {
				case Sold{13}:
					return errUnlucky
				case Sold{17}:
					panic("a bug")
				}
			}
			return nil
		}
		sales := must(projection.In(sandbox, client, projection.Config{Name: "sales", Handler: projection.ExactlyOnce(db, buggy, clearSales)}))
		want("events from before In", 2500)
		time.Sleep(100 * 24 * time.Hour)

		check(sales.Pause(ctx))
		sandbox.Restart()
		for _, items := range []int{1, 13, 2, 17, 4} {
			must(sell(ctx, client, "lima", items))
		}
		want("paused", 2500)
		check(sales.Resume(ctx))
		if err := sales.CatchUp(ctx); !errors.Is(err, errUnlucky) {
			t.Fatalf("CatchUp returned %v, want the handler's error", err)
		}
		want("failing", 2501)
		if s := must(sales.Status(ctx)); s.Head-s.Position != 4 || !strings.Contains(s.Failure, `event 2 of "lima"`) {
			t.Errorf("status %+v, want 4 unread events and the failing one", s)
		}
		if err := sales.Skip(ctx, "lima", 3); !errors.Is(err, projection.ErrNotFound) {
			t.Errorf("skipping a healthy event returned %v", err)
		}
		check(sales.Skip(ctx, "lima", 2))
		want("panicking", 2503)

		sales = must(projection.In(sandbox, client, projection.Config{Name: "sales", Handler: projection.ExactlyOnce(db, addSales, clearSales)}))
		want("fixed", 2524)
		check(sales.Rebuild(ctx))
		want("rebuilt", 2537)
		must(sell(ctx, client, "lima", 3))
		want("a new event", 2540)
	})
}

func TestASandboxProjectionGetsDeletedEventsBesideOneThatHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, sandbox := t.Context(), entity.NewStrictSandbox()
		defer sandbox.Close()
		stalls := entity.EventSourced("stall", func(*Shop, any) {}, entity.Event[Sold]("sold"))
		sellOut := entity.Method(stalls, "sell-out", func(_ *Shop, c entity.Ctx, items int) (int, error) {
			c.Emit(Sold{items})
			c.Delete()
			return 0, nil
		})
		client := must(stalls.In(sandbox))
		var seen atomic.Int64
		count := func(_ context.Context, events []projection.Event) error { seen.Add(int64(len(events))); return nil }
		hang := func(ctx context.Context, _ []projection.Event) error { <-ctx.Done(); return ctx.Err() }
		must(projection.In(sandbox, client, projection.Config{Name: "hangs", Handler: projection.AtLeastOnce(hang, nil)}))
		counts := must(projection.In(sandbox, client, projection.Config{Name: "counts", Handler: projection.AtLeastOnce(count, nil)}))
		check(counts.Pause(ctx))
		must(sellOut(ctx, client, "oslo", 1))
		time.Sleep(time.Hour)
		check(counts.Resume(ctx))
		check(counts.CatchUp(ctx))
		if seen.Load() != 1 {
			t.Errorf("%d events, want 1", seen.Load())
		}
	})
}

type (
	InDollars struct{ Dollars float64 }
	InCents   struct{ Cents int }
)

func toDollars(e InCents) InDollars { return InDollars{float64(e.Cents) / 100} }
func toCents(e InDollars) InCents   { return InCents{int(math.Round(e.Dollars * 100))} }

type tradingNode struct {
	trade  func(ctx context.Context, id string) error
	trades *projection.Projection
}

// tradingRelease emits one event. Its projection passes over other types, as most handlers do.
func tradingRelease[E comparable](event E, row func(projection.Event), options ...entity.Option) func(*troupe.Node) (tradingNode, error) {
	desks := entity.EventSourced("desk", func(s *Shop, _ any) { s.Items++ }, options...)
	trade := entity.Method(desks, "trade", func(s *Shop, c entity.Ctx, _ int) (int, error) {
		c.Emit(event)
		return s.Items, nil
	})
	handle := func(_ context.Context, events []projection.Event) error { //nolint:unparam // AtLeastOnce requires the result
		for _, e := range events {
			if e.Value == any(event) {
				row(e)
			}
		}
		return nil
	}
	return func(n *troupe.Node) (tradingNode, error) {
		client := must(desks.Join(n))
		trades, err := projection.Join(n, client, projection.Config{Name: "trades", Handler: projection.AtLeastOnce(handle, nil)})
		return tradingNode{func(ctx context.Context, id string) error { _, err := trade(ctx, client, id, 0); return err }, trades}, err
	}
}

// This is the recipe of docs/guides/changing-your-code.md, in rolling deployments and a rollback.
func TestChangingAnEventLosesNoRowOfAReadModel(t *testing.T) {
	var rows sync.Map
	row := func(e projection.Event) { rows.Store(fmt.Sprint(e.Entity, "/", e.Seq), true) }
	original := tradingRelease(InDollars{2.5}, row, entity.Event[InDollars]("traded"))
	first := tradingRelease(InDollars{2.5}, row,
		entity.Event[InDollars]("traded"),
		entity.Upcast("traded.v2", toDollars),
	)
	second := tradingRelease(InCents{250}, row,
		entity.Event[InCents]("traded.v2"),
		entity.Upcast("traded", toCents),
	)
	troupetest.Explore(t, troupetest.Options{Seeds: 1}, original, func(s *troupetest.Sim[tradingNode]) {
		rows.Clear()
		var deployed atomic.Bool
		var load sync.WaitGroup
		trades := 0
		load.Go(func() {
			for ; trades < 355 || !deployed.Load(); trades++ {
				check(s.Do(func(ctx context.Context, n tradingNode) error { return n.trade(ctx, fmt.Sprint(trades%60)) }))
				time.Sleep(20 * time.Millisecond)
			}
		})
		s.Deploy(first)
		s.Deploy(second)
		s.Deploy(first)
		s.Deploy(second)
		deployed.Store(true)
		load.Wait()
		check(s.Do(func(ctx context.Context, n tradingNode) error { return n.trades.CatchUp(ctx) }))
		if got := len(maps.Collect(rows.Range)); got != trades {
			s.Errorf("the read model has %d of %d trades", got, trades)
		}
	})
}

func TestASandboxWaitsForAThrottledHandler(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sandbox := entity.NewStrictSandbox()
		defer sandbox.Close()
		client, free := must(shops.In(sandbox)), time.Now().Add(5*time.Second)
		for range 3 {
			must(sell(t.Context(), client, "oslo", 1))
		}
		sales := must(projection.In(sandbox, client, projection.Config{Name: "sales", Handler: projection.AtLeastOnce(func(_ context.Context, events []projection.Event) error {
			if len(events) != 3 {
				t.Errorf("a batch has %d events, want 3", len(events))
			}
			if time.Now().Before(free) {
				return projection.Throttled(time.Second)
			}
			return nil
		}, nil)}))
		check(sales.CatchUp(t.Context()))
	})
}
