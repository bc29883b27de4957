//go:build full || acceptance

package e2e

import (
	"context"
	"database/sql"
	"sync/atomic"
	"testing"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/sqlstep"
	"github.com/troupe-go/troupe/workflow"
)

// The transaction fails in round 0, a later step fails in round 1, and the run succeeds in round 2.
func TestOnlyACommittedTransactionIsUndone(t *testing.T) {
	onBoth(t, func(t *testing.T, db *database) {
		var round, undos atomic.Int64
		failIn := func(n int64) error { return map[int64]error{n: errDown}[round.Load()] }
		r := join(t, db.faulty, workflow.New("w", func(w workflow.Ctx, _ int) (string, error) {
			w.Undo("insert", func(w workflow.Ctx) error {
				_, err := sqlstep.Do(w, "delete", func(ctx context.Context, tx *sql.Tx) (int64, error) {
					_, err := tx.ExecContext(ctx, `DELETE FROM effects`)
					return undos.Add(1), err
				})
				return err
			})
			if _, err := sqlstep.Do(w, "insert", func(ctx context.Context, tx *sql.Tx) (string, error) { return must(insert(ctx, tx)), failIn(0) }); err != nil {
				return "", err
			}
			return workflow.Step(w, "ship", func(context.Context) (string, error) { return "", failIn(1) })
		}, workflow.StepDefaults(entity.Attempts(1))))
		check(r.Start(t.Context(), "a", 0))
		for i, want := range [][2]int{{0, 0}, {0, 1}, {1, 1}} {
			round.Store(int64(i))
			if i > 0 {
				must(r.Restart(t.Context(), "a"))
			}
			outcome(t, r)
			equal(t, "rows and undos", [2]int{db.count("effects"), int(undos.Load())}, want)
		}
	})
}
