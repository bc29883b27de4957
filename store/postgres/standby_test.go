//go:build full || acceptance

package postgres

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"reflect"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/troupe-go/troupe/internal/testing/pgtest"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/store/postgres/postgrestest"
)

// A pair is a primary with a synchronous standby, a migrated schema, and a role without privileges
// beyond those of the guide.
type pair struct {
	t                *testing.T
	primary, standby *postgrestest.Server
	config           Config
}

func newPair(t *testing.T) *pair {
	p := &pair{t: t, primary: pgtest.New(t)}
	must(t, Migrate(t.Context(), Config{URL: p.primary.URL()}))
	p.standby = p.primary.Standby(t)
	admin := p.admin()
	execute(t, admin, `CREATE ROLE app LOGIN`, `GRANT USAGE ON SCHEMA troupe TO app`,
		`GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA troupe TO app`,
		`ALTER SYSTEM SET client_min_messages = error`, `ALTER SYSTEM SET synchronous_standby_names = 'ANY 1 (walreceiver)'`, `SELECT pg_reload_conf()`)
	eventually(t, "a synchronous standby", func() bool {
		return scalar[bool](t, admin, `SELECT EXISTS (SELECT FROM pg_stat_replication WHERE sync_state = 'quorum')`)
	})
	execute(t, admin, `CHECKPOINT`) // its process tells the others to wait for standbys
	p.config = Config{URL: strings.Replace(p.primary.URL(), "user=postgres", "user=app", 1), NoMigrate: true}
	return p
}

func (p *pair) admin() *pgx.Conn { return session(p.t, Config{URL: p.primary.URL(), Schema: "troupe"}) }

func (p *pair) stopStandby() {
	process, err := os.FindProcess(p.standby.PID())
	must(p.t, err)
	must(p.t, process.Signal(syscall.SIGQUIT))
	admin := p.admin()
	eventually(p.t, "the standby to stop", func() bool { return scalar[int](p.t, admin, `SELECT count(*) FROM pg_stat_replication`) == 0 })
}

// endWaits calls a function, such as pg_cancel_backend, on each backend that waits for the standby.
func (p *pair) endWaits(function string) (stop func()) {
	admin, done := p.admin(), make(chan struct{})
	var running sync.WaitGroup
	running.Go(func() {
		for {
			if _, err := admin.Exec(p.t.Context(), `SELECT `+function+`(pid) FROM pg_stat_activity WHERE wait_event = 'SyncRep'`); err != nil {
				p.t.Error(err)
				return
			}
			select {
			case <-done:
				return
			case <-time.After(2 * time.Millisecond):
			}
		}
	})
	return func() { close(done); running.Wait() }
}

// everyCall returns a call of each method whose result must survive a failover.
func everyCall(ctx context.Context, s *Store) map[string]func() error {
	var (
		runner  = driver.Runner{Cluster: "c", ClusterID: "id", Address: "a:1"}
		seat    = driver.RingLease{Runner: "a"}
		message = driver.Message{Type: wallets.Type, Entity: "a", Data: []byte("m")}
		id      = driver.ProjectionID{Cluster: "c", Name: "p"}
		offsets = []driver.Offset{{Shard: owner.Shard.ID}}
		batch   = driver.Batch{Writer: "w", Number: 1, Writes: []driver.Write{{Ownership: owner, Entity: "a", Events: []driver.Record{{Seq: 1, Name: "e"}}}}}
	)
	return map[string]func() error{
		"Acquire":          func() error { return errOf(s.Acquire(ctx, "l", "a", time.Hour)) },
		"Renew":            func() error { return errOf(s.Renew(ctx, "l", "a", 1, time.Hour)) },
		"Release":          func() error { return s.Release(ctx, "other", "a", 1) },
		"Holder":           func() error { return errOf(s.Holder(ctx, "l")) },
		"Bootstrap":        func() error { return errOf(s.Bootstrap(ctx, "c", "id", time.Hour)) },
		"Register":         func() error { return errOf(s.Register(ctx, runner, time.Hour)) },
		"Refresh":          func() error { return s.Refresh(ctx, runner, 1, time.Hour) },
		"Remove":           func() error { return s.Remove(ctx, runner, 9) },
		"Live":             func() error { return errOf(s.Live(ctx, "c")) },
		"Lapsed":           func() error { return errOf(s.Lapsed(ctx, "c")) },
		"AcquireRingLease": func() error { return errOf(s.AcquireRingLease(ctx, wallets, seat, time.Hour)) },
		"RenewRingLease":   func() error { return s.RenewRingLease(ctx, wallets, seat, 1, time.Hour) },
		"ReleaseRingLease": func() error { return s.ReleaseRingLease(ctx, wallets, "b", 9) },
		"LockShards":       func() error { return errOf(s.LockShards(ctx, wallets, "a", 1, []string{"1"})) },
		"UnlockShards": func() error {
			return s.UnlockShards(ctx, wallets, "a", 1, []driver.Lock{{Shard: "2", Epoch: owner.Epoch}})
		},
		"Table":     func() error { _, _, err := s.Table(ctx, wallets); return err },
		"RaiseTerm": func() error { return errOf(s.RaiseTerm(ctx, wallets, 1)) },

		"Claim":      func() error { return s.Claim(ctx, owner) },
		"Put":        func() error { return errOf(s.Put(ctx, owner, "k", 0, []byte("v"))) },
		"Delete":     func() error { return errOf(s.Delete(ctx, owner, "absent", 0)) },
		"Get":        func() error { return errOf(s.Get(ctx, owner.Shard, "k")) },
		"List":       func() error { return errOf(s.List(ctx, owner.Shard, "", 9)) },
		"SampleKeys": func() error { return errOf(s.SampleKeys(ctx, wallets, "")) },

		"Commit":  func() error { return s.Commit(ctx, batch) },
		"Abandon": func() error { return errOf(s.Abandon(ctx, driver.Batch{Writer: "x", Number: 1, Writes: batch.Writes})) },
		"Load": func() error {
			return errOf(s.Load(ctx, wallets, []driver.Query{{Entity: "a", Limit: 9, Snapshot: true}}))
		},
		"Load of pages": func() error { return errOf(s.Load(ctx, wallets, []driver.Query{{Entity: "a", Limit: 9}})) },
		"Results":       func() error { return errOf(s.Results(ctx, wallets, []driver.ResultQuery{{Entity: "a", Key: "k"}})) },
		"ResultKeys":    func() error { return errOf(s.ResultKeys(ctx, wallets, "a", "", 9)) },
		"ExpireResults": func() error { return errOf(s.ExpireResults(ctx, 9)) },
		"ShardEvents":   func() error { return errOf(s.ShardEvents(ctx, owner.Shard, 0, 9)) },
		"Entities":      func() error { return errOf(s.Entities(ctx, wallets, "", 9)) },
		"Purge":         func() error { _, _, err := s.Purge(ctx, wallets, "", 9, time.Now()); return err },
		"CommitAll": func() error {
			w := driver.Write{Ownership: owner, Entity: "t", Transaction: "t", Results: []driver.Result{{Key: driver.CommitKey("t"), TTL: time.Hour}}}
			return s.CommitAll(ctx, driver.Batch{Writer: rand.Text(), Number: 1, Writes: []driver.Write{w}})
		},
		"IndexRows": func() error { return errOf(s.IndexRows(ctx, wallets, driver.IndexRange{Index: "i", Limit: 9})) },
		"KeyOwners": func() error { return errOf(s.KeyOwners(ctx, wallets, []driver.UniqueKey{{Index: "i", Key: "k"}})) },
		"EntriesOf": func() error { return errOf(s.EntriesOf(ctx, wallets, []string{"a"})) },
		"DropIndex": func() error { return errOf(s.DropIndex(ctx, wallets, "i", 9)) },

		"Enqueue": func() error {
			return s.Enqueue(ctx, driver.MessageBatch{
				TypeID: wallets, Writer: "sender", Number: 1, Messages: []driver.Message{message}, Limit: driver.Backlog{Messages: 9, Bytes: 99},
			})
		},
		"Receive":          func() error { return errOf(s.Receive(ctx, wallets, []string{"a"}, 0)) },
		"Pending":          func() error { return errOf(s.Pending(ctx, "c", driver.Position{Due: 5}, 5, 9)) },
		"RecordFailure":    func() error { return s.RecordFailure(ctx, "c", message, true, 0) },
		"DeadLetters":      func() error { return errOf(s.DeadLetters(ctx, "c", 0, 9)) },
		"RemoveDeadLetter": func() error { return errOf(s.RemoveDeadLetter(ctx, "c", 9, true, 0)) },
		"EraseDeadLetters": func() error { return s.EraseDeadLetters(ctx, wallets, "a") },
		"Messages":         func() error { return errOf(s.Messages(ctx, "c", driver.Position{}, 9)) },
		"Reminders":        func() error { return errOf(s.Reminders(ctx, wallets, "a", "", 9)) },
		"PostponeReminder": func() error { return s.PostponeReminder(ctx, "c", message, 9) },
		"DeleteReminder":   func() error { return errOf(s.DeleteReminder(ctx, wallets, "a", "r")) },
		"RetryReminder":    func() error { return errOf(s.RetryReminder(ctx, "c", 9, message, 9)) },

		"RegisterProjection": func() error {
			return s.RegisterProjection(ctx, driver.Projection{ProjectionID: id, Type: wallets.Type, Workers: 1})
		},
		"SetProjectionMode": func() error { return s.SetProjectionMode(ctx, id, driver.ProjectionRunning) },
		"RewindProjection":  func() error { return s.RewindProjection(ctx, id) },
		"SaveOffsets": func() error {
			return s.SaveOffsets(ctx, driver.Checkpoint{ProjectionID: id, Generation: 1, Worker: owner, Offsets: offsets})
		},
		"Offsets":         func() error { return errOf(s.Offsets(ctx, id)) },
		"ListProjections": func() error { return errOf(s.ListProjections(ctx, "c")) },
		"ReadEvents":      func() error { return errOf(s.ReadEvents(ctx, wallets, offsets, 9)) },
		"EventTimes":      func() error { return errOf(s.EventTimes(ctx, wallets, offsets)) },
		"ReleaseEvents":   func() error { return errOf(s.ReleaseEvents(ctx, wallets, 9)) },
		"CutPositions":    func() error { return errOf(s.CutPositions(ctx, wallets)) },
	}
}

func TestEveryMethodIsTestedWithoutAStandby(t *testing.T) {
	hints := []string{
		"Close", "Capabilities", "Isolates", "Arbitrates", "ChecksInboxes",
		"Problems", "LastBatch", "CountDeadLetters", "OldestTransaction", "Exchange",
	}
	calls := everyCall(t.Context(), nil)
	for m := range reflect.TypeFor[*Store]().Methods() {
		if calls[m.Name] == nil && !slices.Contains(hints, m.Name) {
			t.Errorf("add %s to everyCall", m.Name)
		}
	}
}

// The first round leaves its writes visible on the primary alone. The second repeats and reads them.
func TestNoCallSucceedsWithoutTheStandby(t *testing.T) {
	t.Parallel()
	p := newPair(t)
	must(t, opened(t, p.config).Claim(t.Context(), owner))
	app, err := pgxpool.New(t.Context(), p.config.URL)
	must(t, err)
	defer app.Close()
	stores := map[string]*Store{
		"own pool":           opened(t, p.config),
		"application's pool": opened(t, Config{Pool: app}),
		"PgBouncer":          opened(t, Config{URL: p.primary.PgBouncer(t, "transaction")}),
	}
	p.stopStandby()
	for _, function := range []string{"pg_cancel_backend", "pg_terminate_backend"} {
		stop := p.endWaits(function)
		for through, s := range stores {
			for name, call := range everyCall(t.Context(), s) {
				if err := call(); !errors.Is(err, store.ErrUnknown) || driver.Refused(err) {
					t.Errorf("%s through %s under %s = %v, want ErrUnknown", name, through, function, err)
				}
			}
		}
		stop()
	}

	must(t, p.standby.Restart())
	calls := everyCall(t.Context(), opened(t, p.config))
	must(t, errors.Join(calls["Commit"](), calls["Enqueue"](), calls["Acquire"](), calls["Put"]()))
	must(t, p.primary.Close())
	standby := session(t, Config{URL: p.standby.URL(), Schema: "troupe"})
	execute(t, standby, `SELECT pg_promote(false)`)
	eventually(t, "the promotion", func() bool { return !scalar[bool](t, standby, `SELECT pg_is_in_recovery()`) })
	for _, table := range []string{"journal_events", "inbox_messages WHERE sent <> -1", "leases", "state"} {
		if got := scalar[int](t, standby, `SELECT count(*) FROM `+table); got != 1 {
			t.Errorf("the promoted standby has %d rows in %s, want 1", got, table)
		}
	}
}

// A restart makes a waiting commit visible too.
func TestCommitThatARestartRevealsIsNotReported(t *testing.T) {
	t.Parallel()
	p := newPair(t)
	s := opened(t, p.config)
	must(t, s.Claim(t.Context(), owner))
	p.stopStandby()
	admin, ended := p.admin(), make(chan error)
	go func() { ended <- everyCall(t.Context(), s)["Commit"]() }()
	eventually(t, "the commit to wait", func() bool {
		return scalar[bool](t, admin, `SELECT EXISTS (SELECT FROM pg_stat_activity WHERE wait_event = 'SyncRep')`)
	})
	must(t, p.primary.Restart())
	if err := <-ended; !errors.Is(err, store.ErrUnknown) {
		t.Fatalf("Commit = %v, want ErrUnknown", err)
	}
	if got := scalar[int](t, p.admin(), `SELECT count(*) FROM journal_events`); got != 1 {
		t.Fatalf("the primary has %d events, want 1", got)
	}
	s = opened(t, p.config)
	for _, name := range []string{"Commit", "Load", "ReadEvents"} {
		ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
		if err := everyCall(ctx, s)[name](); !errors.Is(err, store.ErrUnknown) {
			t.Errorf("%s = %v, want ErrUnknown", name, err)
		}
		cancel()
	}
}

func TestProblemsNameTheOutage(t *testing.T) {
	t.Parallel()
	p := newPair(t)
	s := opened(t, p.config)
	shows := func(text string) func() bool {
		return func() bool {
			problems := s.Problems()
			return len(problems) == 1 && problems[0].Outage && strings.Contains(problems[0].Why, text)
		}
	}
	p.stopStandby()
	var calls sync.WaitGroup
	for i := range 2 * reservedConns { // no connection of the control pool is left
		calls.Go(func() {
			if _, err := s.Acquire(t.Context(), fmt.Sprint(i), "a", time.Hour); err != nil {
				t.Error(err)
			}
		})
	}
	eventually(t, "the standby to be named", shows("'ANY 1 (walreceiver)'; no standby is connected"))
	brief, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	if err := s.Claim(brief, owner); !errors.Is(err, context.DeadlineExceeded) || !strings.Contains(err.Error(), "walreceiver") {
		t.Errorf("Claim = %v, want a timeout that names the standby", err)
	}
	must(t, p.standby.Restart())
	calls.Wait()
	if problems := s.Problems(); len(problems) > 0 {
		t.Errorf("Problems with the standby back = %v, want none", problems)
	}

	must(t, p.primary.Close())
	eventually(t, "the outage to be named", func() bool {
		return errOf(s.Holder(t.Context(), "0")) != nil && shows("no writable server answers")()
	})
}

func TestLockIsNoOutage(t *testing.T) {
	c := fresh(t)
	s := opened(t, c)
	must(t, s.Claim(t.Context(), owner))
	execute(t, session(t, c), `BEGIN; SELECT FROM shards FOR UPDATE`)
	ctx, cancel := context.WithTimeout(t.Context(), 3*suspectAfter)
	defer cancel()
	if err := s.Claim(ctx, owner); err == nil {
		t.Fatal("Claim did not wait for the lock")
	}
	if problems := s.Problems(); len(problems) > 0 {
		t.Errorf("Problems = %v, want none", problems)
	}
}
