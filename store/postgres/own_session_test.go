//go:build full || acceptance

package postgres

import (
	"context"
	"errors"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/troupe-go/troupe/internal/testing/pgtest"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

// A loneWriter commits one event at a time, through one connection.
type loneWriter struct {
	*Store
	entity      string
	number, seq int64
	calls       atomic.Int64 // FunctionCall messages
}

type callCounter struct {
	net.Conn
	calls *atomic.Int64
}

func (c callCounter) Write(b []byte) (int, error) {
	if b[0] == 'F' {
		c.calls.Add(1)
	}
	return c.Conn.Write(b)
}

// newLoneWriter returns after five commits.
func newLoneWriter(t *testing.T, c Config, configure func(*pgxpool.Config)) *loneWriter {
	w := &loneWriter{entity: "käse"}
	config, err := pgxpool.ParseConfig(c.URL)
	must(t, err)
	config.ConnConfig.DialFunc = func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(ctx, network, addr)
		return callCounter{conn, &w.calls}, err
	}
	if configure != nil {
		configure(config)
	}
	app, err := pgxpool.NewWithConfig(t.Context(), config)
	must(t, err)
	t.Cleanup(app.Close)
	w.Store = opened(t, Config{Pool: app, Schema: c.Schema, MaxConns: 1, Timeout: time.Minute})
	must(t, w.Claim(t.Context(), eventOf(w.entity, 1).Ownership))
	for range 5 {
		must(t, w.next(t.Context(), patientTimeout))
	}
	return w
}

// patientTimeout keeps a busy machine from failing the commits that must succeed.
const patientTimeout = 30 * time.Second

func (w *loneWriter) next(ctx context.Context, timeout time.Duration) error {
	w.number++
	err := w.Commit(ctx, driver.Batch{Writer: "w", Number: w.number, Timeout: timeout, Writes: []driver.Write{eventOf(w.entity, w.seq+1)}})
	if err == nil {
		w.seq++
	}
	return err
}

func (w *loneWriter) show(t *testing.T, setting string) (value string) {
	var q script
	q.add(`SHOW ` + setting).into(&value)
	must(t, w.data.run(t.Context(), &q))
	return value
}

func TestALoneWriteIsOneFunctionCall(t *testing.T) {
	c := fresh(t)
	admin := session(t, c)
	c.URL += "&default_transaction_isolation=serializable&client_encoding=LATIN1&lock_timeout=77s"
	w := newLoneWriter(t, c, nil)
	execute(t, admin, `ALTER TABLE journal_events ADD CHECK (current_setting('transaction_isolation') = 'read committed') NOT VALID`)
	before := w.calls.Load()
	must(t, w.next(t.Context(), patientTimeout))
	if w.calls.Load() != before+1 {
		t.Error("the commit is no FunctionCall")
	}
	if n := scalar[int64](t, admin, `SELECT count(*) FROM journal_events WHERE entity = 'käse'`); n != w.seq {
		t.Errorf("the entity has %d events, want %d", n, w.seq)
	}
	if got := w.show(t, "lock_timeout"); got != "77s" {
		t.Errorf("another script has the lock_timeout %s, want that of the connection", got)
	}
}

func TestASessionThatMayChangeKeepsNoSetting(t *testing.T) {
	pgtest.Require(t, errShared)
	reset := func(c *pgxpool.Config) {
		c.AfterRelease = func(conn *pgx.Conn) bool { return conn.PgConn().Exec(context.Background(), `RESET ALL`).Close() == nil }
	}
	direct, pooled := fresh(t), fresh(t)
	pooled.URL = shared.PgBouncer(t, "transaction")
	for name, w := range map[string]*loneWriter{"reset": newLoneWriter(t, direct, reset), "pooled": newLoneWriter(t, pooled, nil)} {
		if n, limit := w.calls.Load(), w.show(t, "lock_timeout"); n > 0 || limit != "0" {
			t.Errorf("%s: %d FunctionCall messages, and the lock_timeout %s", name, n, limit)
		}
	}
}

func TestAFunctionCallKeepsItsLimits(t *testing.T) {
	for name, c := range map[string]struct{ obstacle, code string }{
		"a lock": {`BEGIN; LOCK journal_events`, codeLockTimeout},
		"a slow trigger": {`CREATE FUNCTION slow() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN PERFORM pg_sleep(600); RETURN NEW; END';
			CREATE TRIGGER slow BEFORE INSERT ON journal_events FOR EACH ROW EXECUTE FUNCTION slow()`, "57014"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			config := fresh(t)
			w := newLoneWriter(t, config, nil)
			must(t, w.next(t.Context(), 3*time.Second)) // changes the limits
			execute(t, session(t, config), c.obstacle)
			before := w.calls.Load()
			ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
			defer cancel()
			if err := w.next(ctx, 3*time.Second); !hasCode(err, c.code) || w.calls.Load() != before+1 {
				t.Errorf("got %v after %d calls, want the code %s after one", err, w.calls.Load()-before, c.code)
			}
		})
	}
}

func TestAFunctionCallWithoutItsStandbyIsUnknown(t *testing.T) {
	for _, canceller := range []string{"an operator", "the caller"} {
		t.Run(canceller, func(t *testing.T) {
			c := Config{URL: pgtest.New(t).URL(), Schema: "troupe"}
			w, admin := newLoneWriter(t, c, nil), session(t, c)
			execute(t, admin, `ALTER SYSTEM SET synchronous_standby_names = 'absent'`, `SELECT pg_reload_conf()`)
			const waiting = ` FROM pg_stat_activity WHERE wait_event = 'SyncRep' AND state = 'fastpath function call'`
			isWaiting := func() bool { return scalar[bool](t, admin, `SELECT EXISTS (SELECT`+waiting+`)`) }
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			ended := make(chan error)
			go func() {
				var err error
				for err == nil { // until the server has the new setting
					err = w.next(ctx, patientTimeout)
				}
				ended <- err
			}()
			eventually(t, "the commit to wait", isWaiting)
			if canceller == "the caller" {
				cancel()
			} else {
				execute(t, admin, `SELECT pg_cancel_backend(pid)`+waiting)
			}
			if err := <-ended; !errors.Is(err, store.ErrUnknown) {
				t.Errorf("Commit = %v, want ErrUnknown", err)
			}
			eventually(t, "the wait to end", func() bool { return !isWaiting() })
		})
	}
}

// Losing a shard raises the writer's fence, after which each of its other bindings must be confirmed.
func TestALoneWriteConfirmsItsBinding(t *testing.T) {
	c, ctx := fresh(t), t.Context()
	w, admin := newLoneWriter(t, c, nil), session(t, c)
	const kept, lost = "1", "2" // each is the name of a shard and of its only entity
	heads := map[string]int64{}
	commitTo := func(shard string) error {
		write := eventOf(shard, heads[shard]+1)
		heads[shard]++
		w.number++
		return w.Commit(ctx, driver.Batch{Writer: "w", Number: w.number, Timeout: patientTimeout, Writes: []driver.Write{write}})
	}
	for _, shard := range []string{kept, lost} {
		must(t, w.Claim(ctx, tenureOf(shard)))
		must(t, commitTo(shard))
	}
	newer := tenureOf(lost)
	newer.Epoch.Term++
	must(t, w.Claim(ctx, newer))
	must(t, w.next(ctx, patientTimeout)) // learns the new fence

	if err := commitTo(lost); !errors.Is(err, store.ErrStaleEpoch) {
		t.Errorf("the commit to the lost shard = %v, want ErrStaleEpoch", err)
	}
	execute(t, admin, `ALTER FUNCTION journal_apply_all RENAME TO unavailable`) // a second request would fail
	must(t, commitTo(kept))
	execute(t, admin, `ALTER TABLE shards RENAME TO unreadable`) // a second confirmation would fail
	must(t, commitTo(kept))
}
