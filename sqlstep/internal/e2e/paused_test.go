//go:build full || acceptance

package e2e

import (
	"context"
	"database/sql"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/sqlstep"
	"github.com/troupe-go/troupe/sqlstep/internal/steps"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/troupetest"
	"github.com/troupe-go/troupe/workflow"
)

// A pause holds the first transaction of a step before it begins. As on a machine that was suspended,
// that then goes on without noticing that its context has ended. No public API can arrange this.
type pause struct {
	length time.Duration
	calls  atomic.Int32
	ended  chan error
}

func (p *pause) transact(_ context.Context, db *sql.DB, f func(steps.Tx) error) (err error) {
	if call := p.calls.Add(1); call == 1 {
		time.Sleep(p.length)
		defer func() { p.ended <- err }()
	}
	tx := must(db.Begin())
	err = f(steps.Tx{Native: tx, QueryRow: func(query string, args ...any) steps.Row { return tx.QueryRow(query, args...) }})
	if err != nil {
		check(tx.Rollback())
		return err
	}
	return tx.Commit()
}

func (p *pause) flow(attempts int) *flow {
	return workflow.New("w", func(w workflow.Ctx, _ int) (string, error) {
		return steps.Do(w, "insert", p.transact, func(ctx context.Context, tx *sql.Tx) (string, error) {
			return insert(context.WithoutCancel(ctx), tx)
		}, []entity.Option{entity.Timeout(time.Minute), entity.Attempts(attempts)})
	})
}

func TestPausedAttemptCannotCommitLater(t *testing.T) {
	for length, want := range map[time.Duration]string{2 * time.Minute: "another execution", weeks: "horizon"} {
		for effects, result := range []string{"did not return", "secret 1"} {
			t.Run(fmt.Sprint(length, " ", result), func(t *testing.T) {
				onBoth(t, func(t *testing.T, db *database) {
					p := &pause{length: length, ended: make(chan error)}
					r := join(t, db.faulty, p.flow(1+effects))
					contains(t, run(t, r), result)
					contains(t, <-p.ended, want)
					time.Sleep(time.Second)
					equal(t, "effects", db.count("effects"), effects)
				})
			})
		}
	}
}

func TestOpenStepBehindTheHorizonAsksTheStore(t *testing.T) {
	onBoth(t, func(t *testing.T, db *database) {
		var calls atomic.Int32
		r := join(t, db.faulty, workflow.New("w", func(w workflow.Ctx, _ int) (string, error) {
			must(sqlstep.Do(w, "first", insert))
			workflow.Go(w, func(w workflow.Ctx) (int, error) { // keeps the execution in memory
				return workflow.Step(w, "slow", func(context.Context) (int, error) {
					time.Sleep(3 * time.Hour)
					return 0, nil
				}, entity.Timeout(weeks))
			})
			return sqlstep.Do(w, "second", func(ctx context.Context, tx *sql.Tx) (string, error) {
				if call := calls.Add(1); call == 1 {
					return "", entity.RetryAfter(2*time.Hour, errDown)
				}
				return insert(ctx, tx)
			}, entity.Attempts(2))
		}))
		check(r.Start(t.Context(), "a", 0))
		time.Sleep(3 * time.Hour)
		equal(t, "horizons", db.count("troupe_steps_pruned"), 1)
		equal(t, "result", outcome(t, r), "secret 2")
	})
}

// A lateStore also answers a paused attempt, whose context has ended.
type lateStore struct{ *store.Memory }

func (s lateStore) Load(ctx context.Context, r driver.TypeID, queries []driver.Query) ([]driver.History, error) {
	return s.Memory.Load(context.WithoutCancel(ctx), r, queries)
}

func TestEndedStepBehindTheHorizonAsksTheStore(t *testing.T) {
	onBoth(t, func(t *testing.T, db *database) {
		p := &pause{length: 70 * time.Second, ended: make(chan error)}
		c := troupetest.New(t, 1, func(n *troupe.Node) (*runs, error) {
			check(sqlstep.Join(t.Context(), n, db.faulty))
			return p.flow(2).Join(n)
		}, withStore(lateStore{store.NewMemory()}))
		equal(t, "result", run(t, c.App(0)), "secret 1")
		must(db.Exec(`INSERT INTO troupe_steps_pruned VALUES ($1, $2)`, c.Node(0).Name(), time.Now().UnixMicro()))
		must(db.Exec(`DELETE FROM troupe_steps`)) // as the pruner would in an hour
		contains(t, <-p.ended, "horizon")
		time.Sleep(time.Second)
		equal(t, "effects", db.count("effects"), 1)
	})
}
