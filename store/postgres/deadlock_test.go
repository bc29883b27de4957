//go:build full || acceptance

package postgres

import (
	"crypto/rand"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/troupe-go/troupe/internal/testing/pgtest"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

// A contest is a store on a server of its own, which looks for deadlocks at once.
type contest struct {
	*Store
	t       *testing.T
	admin   *pgx.Conn
	batches int64 // of the owner
}

func newContest(t *testing.T) *contest {
	config := Config{URL: pgtest.New(t).URL() + "&deadlock_timeout=2ms", Schema: "troupe", MaxConns: 16}
	return &contest{Store: opened(t, config), t: t, admin: session(t, config)}
}

// expectNoDeadlock closes the store, because a session reports its statistics when it ends.
func (c *contest) expectNoDeadlock() {
	c.t.Helper()
	c.Close()
	eventually(c.t, "the sessions to end", func() bool {
		return scalar[int](c.t, c.admin, `SELECT count(*) FROM pg_stat_activity WHERE backend_type = 'client backend'`) == 1
	})
	if n := scalar[int](c.t, c.admin, `SELECT sum(deadlocks)::int FROM pg_stat_database`); n != 0 {
		c.t.Errorf("PostgreSQL found %d deadlocks; want none", n)
	}
}

func (c *contest) commit(writes ...driver.Write) func() error {
	c.batches++
	b := driver.Batch{Writer: "owner", Number: c.batches, Writes: writes}
	return func() error { return c.Commit(c.t.Context(), b) }
}

func (c *contest) transact(name string, writes ...driver.Write) func() error {
	for i := range writes {
		writes[i].Transaction = name
		writes[i].Results = append(writes[i].Results, markerOf(name)...)
	}
	b := driver.Batch{Writer: rand.Text(), Number: 1, Writes: writes}
	return func() error { return c.CommitAll(c.t.Context(), b) }
}

// overlap starts each call when the earlier ones have ended or wait. A trigger holds those that fire it until all have started.
func (c *contest) overlap(trigger string, calls ...func() error) (errs []error) {
	execute(c.t, c.admin, `SELECT pg_advisory_lock(1)`,
		`CREATE FUNCTION pause() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN PERFORM pg_advisory_xact_lock_shared(1); RETURN NEW; END'`,
		`CREATE TRIGGER pause `+trigger+` EXECUTE FUNCTION pause()`)
	errs, ended := make([]error, len(calls)), make(chan bool, len(calls))
	for i, call := range calls {
		go func() {
			errs[i] = call()
			ended <- true
		}()
		eventually(c.t, "a commit to wait or end", func() bool {
			return len(ended)+scalar[int](c.t, c.admin, `SELECT count(*) FROM pg_locks WHERE NOT granted`) > i
		})
	}
	execute(c.t, c.admin, `SELECT pg_advisory_unlock(1)`)
	for range calls {
		<-ended
	}
	return errs
}

func markerOf(transaction string) []driver.Result {
	return []driver.Result{{Key: driver.CommitKey(transaction), TTL: time.Hour}}
}

// tenureOf puts an entity into the shard that its last character names.
func tenureOf(entity string) driver.Ownership {
	t := owner
	t.Shard.ID = entity[len(entity)-1:]
	return t
}

func eventOf(entity string, seq int64) driver.Write {
	return driver.Write{Ownership: tenureOf(entity), Entity: entity, After: seq - 1, Events: []driver.Record{{Seq: seq, Name: "e"}}}
}

func stateOf(entity string, seq int64, uniqueKeys ...string) driver.Write {
	w := driver.Write{Ownership: tenureOf(entity), Entity: entity, After: seq - 1, Snapshot: &driver.Snapshot{Record: driver.Record{Seq: seq, Name: "s"}}}
	if uniqueKeys != nil {
		w.Entries = []driver.IndexEntries{{Index: "unique", Keys: uniqueKeys, Unique: true}}
	}
	return w
}

func deletionOf(entity string, seq int64) driver.Write {
	w := stateOf(entity, seq)
	w.Snapshot.Origin, w.Prune = seq, seq
	return w
}

func TestOverlappingCommitsDoNotDeadlock(t *testing.T) {
	const atState = `BEFORE UPDATE ON journal_snapshots FOR EACH ROW`
	for name, test := range map[string]struct {
		stage func(c *contest) []error
		want  [2][]error // of each call, one of these
	}{
		"deletions in two shards and a transaction": {func(c *contest) []error {
			must(c.t, c.commit(eventOf("a2", 1), eventOf("b1", 1))())
			return c.overlap(`BEFORE UPDATE OF position_floor ON shards FOR EACH ROW`,
				c.commit(deletionOf("a2", 2), deletionOf("b1", 2)), c.transact("t", eventOf("c1", 1), eventOf("d2", 1)))
		}, [2][]error{{nil}, {nil}}},
		"the next commit and an aborted transaction": {func(c *contest) []error {
			must(c.t, c.commit(driver.Write{Ownership: tenureOf("a1"), Entity: "a1", Results: markerOf("t")})())
			return c.overlap(`AFTER INSERT ON journal_events`, c.commit(eventOf("a1", 1)), c.transact("t", eventOf("a1", 1)))
		}, [2][]error{{nil}, {store.ErrAborted, store.ErrConflict}}},
		"the next commit in a bound shard and an aborted transaction": {func(c *contest) []error {
			must(c.t, c.commit(driver.Write{Ownership: tenureOf("a1"), Entity: "a1", Results: markerOf("t")})())
			must(c.t, c.commit(eventOf("b1", 1))())
			return c.overlap(`AFTER INSERT ON journal_events`, c.commit(eventOf("a1", 1)), c.transact("t", eventOf("a1", 1)))
		}, [2][]error{{nil}, {store.ErrAborted, store.ErrConflict}}},
		"each wants the key that the other gives up": {func(c *contest) []error {
			must(c.t, c.commit(stateOf("a1", 1, "x"), stateOf("b2", 1, "y"))())
			return c.overlap(`AFTER DELETE ON journal_index_entries`, c.transact("t", stateOf("a1", 2, "y")), c.transact("u", stateOf("b2", 2, "x")))
		}, [2][]error{{store.ErrKeyTaken}, {store.ErrKeyTaken}}},
		"states in opposite orders": {func(c *contest) []error {
			must(c.t, c.commit(stateOf("a1", 1), stateOf("b2", 1))())
			return c.overlap(atState, c.commit(stateOf("b2", 2), stateOf("a1", 2)), c.transact("t", stateOf("a1", 2), stateOf("b2", 2)))
		}, [2][]error{{nil}, {store.ErrConflict}}},
		"another state has the address that the owner remembers": {func(c *contest) []error {
			must(c.t, c.commit(stateOf("a1", 1), stateOf("c1", 1), stateOf("z1", 1))())
			must(c.t, c.commit(stateOf("a1", 2), stateOf("c1", 2), stateOf("z1", 2))())
			execute(c.t, c.admin, `CREATE TABLE moved AS TABLE journal_snapshots`, `TRUNCATE journal_snapshots`,
				`INSERT INTO journal_snapshots SELECT * FROM moved ORDER BY entity DESC`, `UPDATE journal_snapshots SET seq = 2`)
			return c.overlap(atState, c.transact("t", stateOf("c1", 3), stateOf("z1", 3)), c.commit(stateOf("a1", 3), stateOf("b1", 1), stateOf("c1", 3)))
		}, [2][]error{{nil}, {store.ErrConflict}}},
		"an event follows a transaction's deletion": {func(c *contest) []error {
			must(c.t, c.commit(eventOf("a1", 1))())
			deletion := deletionOf("a1", 2)
			deletion.Prune = 0
			return c.overlap(`AFTER INSERT ON journal_snapshots`, c.transact("t", deletion), c.commit(eventOf("a1", 2)))
		}, [2][]error{{nil}, {store.ErrConflict}}},
		"a state changes after a transaction has checked it": {func(c *contest) []error {
			must(c.t, c.commit(stateOf("a1", 1))())
			return c.overlap(atState, c.commit(stateOf("a1", 2)), c.transact("t", stateOf("a1", 2)))
		}, [2][]error{{nil}, {store.ErrConflict}}},
	} {
		t.Run(name, func(t *testing.T) {
			c := newContest(t)
			must(t, errors.Join(c.Claim(t.Context(), tenureOf("1")), c.Claim(t.Context(), tenureOf("2"))))
			for i, err := range test.stage(c) {
				if !isOneOf(err, test.want[i]...) {
					t.Errorf("commit %d = %v; want one of %v", i, err, test.want[i])
				}
			}
			c.expectNoDeadlock()
		})
	}
}

func isOneOf(err error, targets ...error) bool {
	for _, target := range targets {
		if errors.Is(err, target) {
			return true
		}
	}
	return false
}

func TestBindingABusyShardTakesOneRoundTrip(t *testing.T) {
	c := newContest(t)
	must(t, c.Claim(t.Context(), tenureOf("1")))
	before := c.data.conns.Stat().AcquireCount()
	must(t, errors.Join(c.overlap(`AFTER INSERT ON journal_results`, c.transact("t", eventOf("a1", 1)), c.commit(eventOf("b1", 1)))...))
	trips := c.data.conns.Stat().AcquireCount() - before
	events := scalar[string](t, c.admin, `SELECT string_agg(entity || '@' || position, ' ' ORDER BY entity) FROM journal_events`)
	if got, want := fmt.Sprint(events, " in ", trips), "a1@1 b1@2 in 2"; got != want {
		t.Errorf("two commits wrote %s round trips; want %s", got, want)
	}
}

// The claim holds the writer's fence, so the commit must keep claims out of its own shard in another way.
func TestCommitPassesAClaimOfAnotherShardAndDelaysOneOfItsOwn(t *testing.T) {
	c, ctx := newContest(t), t.Context()
	must(t, errors.Join(c.Claim(ctx, tenureOf("1")), c.Claim(ctx, tenureOf("2")), c.commit(stateOf("a1", 1), stateOf("b2", 1))()))
	claimant := session(t, Config{URL: c.admin.Config().ConnString(), Schema: c.schema})
	execute(t, claimant, `BEGIN; UPDATE shards SET term = term + 1 WHERE shard = '2'`)
	before := c.data.conns.Stat().AcquireCount()
	var seq int
	must(t, errors.Join(c.overlap(`AFTER INSERT ON journal_index_entries`, c.commit(stateOf("a1", 2, "x")), func() error {
		_, err := claimant.Exec(ctx, `COMMIT; UPDATE shards SET term = term + 1 WHERE shard = '1'`)
		return errors.Join(err, claimant.QueryRow(ctx, `SELECT seq FROM journal_snapshots WHERE entity = 'a1'`).Scan(&seq))
	})...))
	if trips := c.data.conns.Stat().AcquireCount() - before; seq != 2 || trips != 1 {
		t.Errorf("the new owner reads state %d, after a commit of %d round trips; want 2 and 1", seq, trips)
	}
}
