//go:build full || acceptance

package e2e

import (
	"context"
	"database/sql"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/testing/pgtest"
	"github.com/troupe-go/troupe/outbox"
	"github.com/troupe-go/troupe/sqlstep"
)

// Two sandboxes that start a run at the same simulated time give its step the same key.
func TestStepWaitsForAFrozenExecutionWithoutAConnection(t *testing.T) {
	for name, end := range map[string]error{"commits": nil, "rolls back": entity.RetryAfter(time.Hour, errDown)} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				db, thawed := open(t, true), make(chan struct{})
				db.faulty.SetMaxOpenConns(1)
				must(db.faulty.Exec(`SET lock_timeout = '2s'`)) // a wait in the database would stop the simulated time
				frozen := join(t, db.DB, oneStep(func(ctx context.Context, tx *sql.Tx) (string, error) {
					<-thawed
					return must(insert(ctx, tx)), end
				}))
				successor := join(t, db.faulty, oneStep(insert, entity.Attempts(1)))
				check(frozen.Start(t.Context(), "a", 0))
				synctest.Wait()
				check(successor.Start(t.Context(), "a", 0))
				time.Sleep(10100 * time.Millisecond) // between two rounds of the pruners, which know only their own run
				check(successor.Start(t.Context(), "other", 0))
				equal(t, "another run", must(successor.Result(t.Context(), "other")), "secret 1")
				close(thawed)
				equal(t, "result", outcome(t, successor), "secret 2")
				equal(t, "effects", db.count("effects"), 2)
			})
		})
	}
}

func TestJoinHoldsNoLockBetweenItsRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db, sandbox := open(t, true), newSandbox(t)
		db.inject(func(at string) error {
			equal(t, "locks before "+at, db.count(`pg_locks WHERE classid = 'pg_namespace'::regclass AND objid = current_schema::regnamespace`), 0)
			return nil
		})
		check(sqlstep.Join(t.Context(), sandbox, db.faulty))
		must(outbox.Join(t.Context(), sandbox, db.faulty))
		db.heal()
		equal(t, "rows", db.count("troupe_steps, troupe_outbox"), 0)
	})
}

func TestJoinRefusesStatementPooling(t *testing.T) {
	pgtest.Require(t, errServer)
	db := must(sql.Open("pgx", server.PgBouncer(t, "statement")+"&default_query_exec_mode=exec"))
	defer func() { check(db.Close()) }()
	contains(t, sqlstep.Join(t.Context(), newSandbox(t), db), "transaction or session pooling")
}
