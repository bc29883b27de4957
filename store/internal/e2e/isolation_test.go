//go:build full || acceptance

package e2e

import (
	"context"
	"database/sql"
	"fmt"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	_ "github.com/jackc/pgx/v5/stdlib"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/testing/pgtest"
	"github.com/troupe-go/troupe/projection"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/store/postgres"
	"github.com/troupe-go/troupe/store/sqlite"
)

// counters is a node with one durable type, and a connection to its database.
type counters struct {
	t      *testing.T
	node   *troupe.Node
	sql    *sql.DB
	client *entity.Client[int]
	add    entity.Op[int, int, int]
	both   entity.Op[int, [2]string, int] // adds 1 to two other counters
	gated  gatedOffsets
}

// gatedOffsets holds the checkpoints of projections while its gate is locked.
type gatedOffsets struct {
	*postgres.Store
	gate    sync.RWMutex
	waiting atomic.Int32
	latest  atomic.Pointer[driver.Checkpoint]
}

func (g *gatedOffsets) SaveOffsets(ctx context.Context, c driver.Checkpoint) error {
	g.latest.Store(&c)
	g.waiting.Add(1)
	g.gate.RLock()
	defer g.gate.RUnlock()
	g.waiting.Add(-1)
	return g.Store.SaveOffsets(context.WithoutCancel(ctx), c)
}

func startCounters(t *testing.T, driver string, sourced bool) *counters {
	c := &counters{t: t}
	var db store.Store
	var err error
	source := filepath.Join(t.TempDir(), "db")
	if driver == "pgx" {
		url := pgtest.New(t).URL()
		c.gated.Store, err = postgres.Open(t.Context(), postgres.Config{URL: url})
		db = &c.gated
		source = url + "&search_path=troupe"
	} else {
		db, err = sqlite.Open(t.Context(), sqlite.Config{Path: source})
	}
	must(t, err)
	t.Cleanup(func() { db.(interface{ Close() error }).Close() })
	c.sql, err = sql.Open(driver, source)
	must(t, err)
	t.Cleanup(func() { c.sql.Close() })
	typ := entity.Stored[int]("counter")
	if sourced {
		typ = entity.EventSourced("counter", func(sum *int, e any) { *sum += e.(int) }, entity.Event[int]("added"))
	}
	c.add = entity.Method(typ, "add", func(sum *int, ctx entity.Ctx, n int) (int, error) {
		if !sourced {
			*sum += n
		} else if n != 0 {
			ctx.Emit(n)
		}
		return *sum, nil
	})
	c.both = entity.Transaction(typ, "both", func(_ *int, ctx entity.Ctx, ids [2]string) (int, error) {
		if _, err := c.add(ctx, typ.On(ctx), ids[0], 1); err != nil {
			return 0, err
		}
		return c.add(ctx, typ.On(ctx), ids[1], 1)
	})
	c.node = startNode(t, db)
	c.client, err = typ.Join(c.node, entity.Sharding{Shards: 4})
	must(t, err)
	return c
}

func (c *counters) exec(statements string) {
	c.t.Helper()
	_, err := c.sql.ExecContext(c.t.Context(), statements)
	must(c.t, err)
}

func (c *counters) expect(id string, n, want int) {
	ctx, cancel := context.WithTimeout(c.t.Context(), time.Minute)
	defer cancel()
	if got, err := c.add(ctx, c.client, id, n); got != want || err != nil {
		c.t.Errorf("add %d to %s = %d, %v; want %d", n, id, got, err, want)
	}
}

func (c *counters) expectAll(ids []string, n, want int) {
	var all sync.WaitGroup
	for _, id := range ids {
		all.Go(func() { c.expect(id, n, want) })
	}
	all.Wait()
}

func (c *counters) until(what string, done func() bool) {
	c.t.Helper()
	for end := time.Now().Add(time.Minute); !done(); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(end) {
			c.t.Fatalf("waited in vain for %s; /why has %v", what, c.node.Why().Waits)
		}
	}
}

func (c *counters) untilReported(parts ...string) {
	c.t.Helper()
	for _, part := range parts {
		c.until(part, func() bool { return strings.Contains(fmt.Sprint(c.node.Why().Waits), part) })
	}
}

func TestBlockedWriteStopsOnlyItsEntity(t *testing.T) {
	const trigger = `CREATE FUNCTION f() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN %s; RETURN NEW; END $$;
		CREATE TRIGGER t BEFORE INSERT ON journal_events FOR EACH ROW WHEN (NEW.entity = 'victim') EXECUTE FUNCTION f()`
	for _, fault := range []struct {
		name, driver   string
		sourced        bool
		cause, cure    string
		errorMentioned string
	}{
		{"locked", "pgx", false, `BEGIN; SELECT FROM journal_snapshots WHERE entity = 'victim' FOR UPDATE`, `ROLLBACK`, "lock timeout"},
		{"rejected", "pgx", true, fmt.Sprintf(trigger, `RAISE 'no way'`), `DROP FUNCTION f CASCADE`, "no way"},
		{"slow", "pgx", true, fmt.Sprintf(trigger, `PERFORM pg_sleep(60)`), `DROP FUNCTION f CASCADE`, "statement timeout"},
		{"sqlite", "sqlite3", true, `CREATE TRIGGER t BEFORE INSERT ON journal_events WHEN NEW.entity = 'victim'
			BEGIN SELECT RAISE(ABORT, 'no way'); END`, `DROP TRIGGER t`, "no way"},
	} {
		t.Run(fault.name, func(t *testing.T) {
			t.Parallel()
			c, others := startCounters(t, fault.driver, fault.sourced), accounts(100)
			c.sql.SetMaxOpenConns(1)
			c.expectAll(append(others, "victim"), 1, 1)
			c.exec(fault.cause)
			var victim sync.WaitGroup
			victim.Go(func() { c.expect("victim", 1, 2) })
			began := time.Now()
			for sum := 2; sum < 10; sum++ {
				c.expectAll(others, 1, sum)
			}
			t.Log("the others took", time.Since(began))
			c.untilReported(`counter "victim" is not done`, fault.errorMentioned)
			c.expectAll(others, 1, 10)
			c.exec(fault.cure)
			victim.Wait()
			c.expect("victim", 1, 3)
			var gaps int
			must(t, c.sql.QueryRowContext(t.Context(), `SELECT count(*) FROM (SELECT shard FROM journal_events GROUP BY shard
				HAVING max(position) <> count(*) OR count(DISTINCT position) <> count(*)) s`).Scan(&gaps))
			if gaps > 0 {
				t.Errorf("the positions of %d shards are not dense", gaps)
			}
		})
	}
}

// The read models are outside the restored schema, so they keep the events that it loses.
func TestNodeGoesOnAfterARestore(t *testing.T) {
	t.Parallel()
	c := startCounters(t, "pgx", true)
	var seen sync.Map
	_, err := projection.Join(c.node, c.client, projection.Config{Name: "memory", Handler: projection.AtLeastOnce(
		func(_ context.Context, events []projection.Event) error {
			for _, e := range events {
				seen.Store(fmt.Sprint(e.Entity, e.Seq, e.Value), true)
			}
			return nil
		}, nil)})
	must(t, err)
	model, err := sql.Open("sqlite3", filepath.Join(t.TempDir(), "model"))
	must(t, err)
	t.Cleanup(func() { model.Close() })
	model.SetMaxOpenConns(1)
	_, err = model.ExecContext(t.Context(), `CREATE TABLE added (n int)`)
	must(t, err)
	_, err = projection.Join(c.node, c.client, projection.Config{Name: "sql", Handler: projection.ExactlyOnce(model,
		func(ctx context.Context, tx *sql.Tx, events []projection.Event) (err error) {
			for i := 0; err == nil && i < len(events); i++ {
				_, err = tx.ExecContext(ctx, `INSERT INTO added VALUES (?)`, events[i].Value)
			}
			return err
		}, nil)})
	must(t, err)
	projected := func(events, sum int) {
		c.until(fmt.Sprint(events, " events with the sum ", sum), func() bool {
			var n, rows, total int
			seen.Range(func(any, any) bool { n++; return true })
			must(t, model.QueryRowContext(t.Context(), `SELECT count(*), coalesce(sum(n), 0) FROM added`).Scan(&rows, &total))
			return n == events && rows == events && total == sum
		})
	}
	for i := range 10 {
		c.expect("a", 1, i+1)
	}
	c.backUp()
	for i := range 20 {
		c.expect("a", 1, i+11)
	}
	late := accounts(8) // their shards are claimed after the backup
	c.expectAll(late, 1, 1)
	projected(38, 38)
	c.restore()
	for i := range 30 {
		c.expect("a", 100, 110+100*i)
	}
	c.expectAll(late, 100, 100)
	projected(76, 3838)
	c.untilReported("counter reload their state", "projection sql goes back", "projection memory goes back")
}

const eachTable = `DO $$ DECLARE t text; BEGIN
	LOCK shards, journal_events, journal_batches, journal_fences, projection_offsets;
	FOREACH t IN ARRAY '{state,shards,journal_events,journal_results,journal_batches,journal_fences,projection_offsets}'::text[]
	LOOP EXECUTE format('%s', t); END LOOP; END $$`

// retry repeats a statement that may lose a deadlock against the node.
func (c *counters) retry(statement string) {
	c.until(statement, func() bool { _, err := c.sql.ExecContext(c.t.Context(), statement); return err == nil })
}

func (c *counters) backUp() {
	c.retry(fmt.Sprintf(eachTable, `CREATE TABLE public.%1$s AS TABLE troupe.%1$s`))
}

func (c *counters) restore() {
	c.retry(`TRUNCATE state, shards, journal_events, journal_results, journal_batches, journal_fences, projection_offsets;` +
		strings.Replace(fmt.Sprintf(eachTable, `INSERT INTO troupe.%1$s OVERRIDING SYSTEM VALUE TABLE public.%1$s`), "state,shards", "shards,state", 1))
}

func TestCheckpointInFlightDuringARestoreSkipsNoEvent(t *testing.T) {
	t.Parallel()
	c := startCounters(t, "pgx", true)
	var sum atomic.Int64
	p, err := projection.Join(c.node, c.client, projection.Config{Name: "sum", Workers: 1, Handler: projection.AtLeastOnce(
		func(_ context.Context, events []projection.Event) error {
			for _, e := range events {
				sum.Add(int64(e.Value.(int)))
			}
			return nil
		}, nil)})
	must(t, err)
	for i := range 20 {
		if i == 10 {
			must(t, p.CatchUp(t.Context()))
			c.backUp()
		}
		c.expect("a", 1, i+1)
	}
	must(t, p.CatchUp(t.Context()))
	c.gated.gate.Lock()
	c.expect("a", 1, 21)
	c.until("a checkpoint", func() bool { return c.gated.waiting.Load() > 0 })
	before := sum.Load()
	c.restore()
	for i := range 30 {
		c.expect("a", 100, 110+100*i)
	}
	c.gated.gate.Unlock()
	c.until("each new event once", func() bool { return sum.Load() == before+3000 })
}
