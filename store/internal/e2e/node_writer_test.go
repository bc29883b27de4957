//go:build full || acceptance

package e2e

import (
	"context"
	"database/sql"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/testing/pgtest"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/store/postgres"
)

// A mixingStore lets a test take over the batches that have transactions of several types.
type mixingStore struct {
	*postgres.Store
	onMixed func(b driver.Batch, commit func() error) error
}

func (s *mixingStore) CommitAll(ctx context.Context, b driver.Batch) error {
	commit := func() error { return s.Store.CommitAll(ctx, b) }
	isOtherType := func(w driver.Write) bool { return w.TypeID() != b.TypeID() }
	if slices.ContainsFunc(b.Writes, isOtherType) {
		return s.onMixed(b, commit)
	}
	return commit()
}

// A payer is a type whose transaction adds one to another entity of that type.
type payer struct {
	pay              func(from, to string) (sum int, _ error)
	payOnce          func(from, to string) (sum int, _ error) // with an idempotency key
	executions, paid atomic.Int64
}

// startPayers returns three types on one node, and a session of their database.
func startPayers(t *testing.T, onMixed func(driver.Batch, func() error) error) (*counters, []*payer) {
	url := pgtest.New(t).URL()
	db, err := postgres.Open(t.Context(), postgres.Config{URL: url})
	must(t, err)
	t.Cleanup(func() { db.Close() })
	c := &counters{t: t, node: startNode(t, &mixingStore{db, onMixed})}
	c.sql, err = sql.Open("pgx", url+"&search_path=troupe")
	must(t, err)
	t.Cleanup(func() { c.sql.Close() })
	c.sql.SetMaxOpenConns(1)
	return c, joinPayers(t, c.node)
}

func joinPayers(t *testing.T, n *troupe.Node) []*payer {
	payers := []*payer{{}, {}, {}}
	for i, p := range payers {
		typ := entity.Stored[int](fmt.Sprint("payer", i))
		add := entity.Method(typ, "add", func(sum *int, _ entity.Ctx, n int) (int, error) {
			*sum += n
			return *sum, nil
		})
		pay := entity.Transaction(typ, "pay", func(_ *int, ctx entity.Ctx, to string) (int, error) {
			p.executions.Add(1)
			return add(ctx, typ.On(ctx), to, 1)
		})
		client, err := typ.Join(n, entity.Sharding{Shards: 1})
		must(t, err)
		p.pay = func(from, to string) (int, error) { return pay(t.Context(), client.WithTimeout(time.Minute), from, to) }
		p.payOnce = func(from, to string) (int, error) {
			return pay(entity.WithKey(t.Context(), "once"), client.WithTimeout(time.Minute), from, to)
		}
	}
	return payers
}

// keepPaying runs transactions of each type until stop is called, and checks that each is applied once. stop also checks
// that no method has run twice.
func keepPaying(t *testing.T, payers []*payer) (stop func()) {
	var callers sync.WaitGroup
	var stopped atomic.Bool
	for _, p := range payers {
		for _, id := range accounts(3) {
			_, err := p.pay(id, "to "+id) // it may have to wait for the shard
			must(t, err)
		}
		p.executions.Store(0)
	}
	for _, p := range payers {
		for _, id := range accounts(3) {
			callers.Go(func() {
				for want := 2; !stopped.Load(); want++ {
					if sum, err := p.pay(id, "to "+id); sum != want || err != nil {
						t.Errorf("a payment of %s = %d, %v; want %d", id, sum, err, want)
						return
					}
					p.paid.Add(1)
				}
			})
		}
	}
	return func() {
		stopped.Store(true)
		callers.Wait()
		for i, p := range payers {
			if p.executions.Load() != p.paid.Load() {
				t.Errorf("%d transactions of type %d have taken %d executions", p.paid.Load(), i, p.executions.Load())
			}
		}
	}
}

// The transactions of other types wait for the lock no longer than a shared request would, and are then committed.
func TestALockedRowDelaysOtherTypesOnlyBriefly(t *testing.T) {
	t.Parallel()
	var met atomic.Bool
	c, payers := startPayers(t, func(b driver.Batch, commit func() error) error {
		err := commit()
		if err != nil && slices.ContainsFunc(b.Writes, func(w driver.Write) bool { return w.TypeID().Type == "payer0" }) {
			met.Store(true)
		}
		return err
	})
	c.exec(`CREATE TABLE seen (request bigint DEFAULT txid_current(), wait text DEFAULT current_setting('lock_timeout'), type text);
		CREATE FUNCTION see() RETURNS trigger LANGUAGE plpgsql AS $$BEGIN INSERT INTO seen (type) VALUES (NEW.type); RETURN NULL; END$$;
		CREATE TRIGGER see AFTER UPDATE ON journal_snapshots FOR EACH ROW EXECUTE FUNCTION see()`)
	blocked, others := payers[0], payers[1:]
	stop := keepPaying(t, others)
	defer stop()
	victims := 0
	c.until("a batch with the locked row and another type", func() bool {
		victims++
		from, victim := fmt.Sprint("from", victims), fmt.Sprint("victim", victims)
		_, err := blocked.pay(from, victim)
		must(t, err)
		c.exec(`BEGIN; SELECT FROM journal_snapshots WHERE entity = '` + victim + `' FOR UPDATE`)
		var waiting sync.WaitGroup
		waiting.Go(func() { _, _ = blocked.pay(from, victim) }) // it may fail
		time.Sleep(time.Second)                                 // beyond the waits of the mixed batch and of its repeat
		before := others[0].paid.Load()
		c.until("transactions beside the locked row", func() bool { return others[0].paid.Load() > before+20 })
		c.exec(`ROLLBACK`)
		waiting.Wait()
		time.Sleep(time.Second) // the type joins mixed batches again
		return met.Load()
	})
	var waits string
	must(t, c.sql.QueryRowContext(t.Context(), `SELECT coalesce(string_agg(DISTINCT wait, ' '), '') FROM seen
		WHERE request IN (SELECT request FROM seen GROUP BY request HAVING count(DISTINCT type) > 1)`).Scan(&waits))
	if waits != "100ms" {
		t.Errorf("the requests with several types would have waited %q for a lock; want 100ms", waits)
	}
}

func TestAMixedBatchWithAnUnknownOutcomeIsAppliedOnce(t *testing.T) {
	t.Parallel()
	var mixed atomic.Int64
	c, payers := startPayers(t, func(_ driver.Batch, commit func() error) error {
		if isApplied := mixed.Add(1)%2 == 0; isApplied {
			_ = commit()
		}
		return store.ErrUnknown
	})
	stop := keepPaying(t, payers)
	defer stop()
	c.until("four mixed batches", func() bool { return mixed.Load() >= 4 })
}
