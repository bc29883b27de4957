//go:build full || acceptance

package postgres

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

// The transaction is stopped between locking its shard and writing its rows. An owner that then wrote
// one of those rows before it asked for the shard would deadlock with it.
func TestOwnerAndTransactionLockInOneOrder(t *testing.T) {
	marker := []driver.Result{{Key: driver.CommitKey("t"), TTL: time.Hour}}
	email := []driver.IndexEntries{{Index: "email", Keys: []string{"ann@example.com"}, Unique: true}}
	event := []driver.Record{{Seq: 1, Name: "e"}}
	for name, test := range map[string]struct {
		write driver.Write
		want  error
	}{
		"marker":     {driver.Write{Ownership: owner, Entity: "a", Results: marker}, store.ErrConflict},
		"unique key": {driver.Write{Ownership: owner, Entity: "b", Events: event, Entries: email}, store.ErrKeyTaken},
	} {
		for _, writer := range []string{"bound", "unbound"} {
			t.Run(name+", "+writer, func(t *testing.T) {
				c, ctx := fresh(t), t.Context()
				s, blocker, observer := opened(t, c), session(t, c), session(t, c)
				initiator := connect(t, c)
				awaitBlockedBy := func(pid int) (blocked int) {
					query := fmt.Sprintf(`SELECT coalesce(min(pid), 0) FROM pg_stat_activity WHERE %d = ANY (pg_blocking_pids(pid))`, pid)
					eventually(t, "a commit to wait", func() bool {
						blocked = scalar[int](t, observer, query)
						return blocked != 0
					})
					return blocked
				}
				must(t, s.Claim(ctx, owner))
				for _, w := range []string{"initiator", "bound"} {
					must(t, s.Commit(ctx, driver.Batch{Writer: w, Number: 1, Writes: []driver.Write{{Ownership: owner, Entity: w, Events: event}}}))
				}

				execute(t, blocker, `BEGIN; SELECT FROM journal_batches WHERE writer = 'initiator' FOR UPDATE`)
				ofTransaction, ofOwner := make(chan error, 1), make(chan error, 1)
				go func() {
					w := driver.Write{Ownership: owner, Entity: "a", Transaction: "t", Events: event, Results: marker, Entries: email}
					ofTransaction <- initiator.CommitAll(ctx, driver.Batch{Writer: "initiator", Number: 2, Previous: 1, Writes: []driver.Write{w}})
				}()
				transaction := awaitBlockedBy(scalar[int](t, blocker, `SELECT pg_backend_pid()`))
				go func() {
					ofOwner <- s.Commit(ctx, driver.Batch{Writer: writer, Number: 2, Writes: []driver.Write{test.write}})
				}()
				awaitBlockedBy(transaction)
				execute(t, blocker, `ROLLBACK`)

				must(t, <-ofTransaction)
				if err := <-ofOwner; !errors.Is(err, test.want) {
					t.Errorf("the owner's commit = %v; want %v", err, test.want)
				}
			})
		}
	}
}
