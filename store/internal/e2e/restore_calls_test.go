//go:build full || acceptance

package e2e

import (
	"fmt"
	"path/filepath"
	"testing"

	"github.com/ncruces/go-sqlite3"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/testing/directtest"
	"github.com/troupe-go/troupe/store/sqlite"
	"github.com/troupe-go/troupe/workflow"
)

// The callees still have the lost changes in memory when the next run calls them. So has a run that was
// waiting at the time of the backup.
func TestAWorkflowsCallsSeeOnlyWhatARestoreHasKept(t *testing.T) {
	for _, mode := range []directtest.Mode{directtest.Never, directtest.Always} {
		t.Run(string(mode), func(t *testing.T) {
			t.Parallel()
			ctx, path, backup := t.Context(), filepath.Join(t.TempDir(), "db"), filepath.Join(t.TempDir(), "backup")
			db, err := sqlite.Open(ctx, sqlite.Config{Path: path})
			must(t, err)
			t.Cleanup(func() { must(t, db.Close()) })
			operator, err := sqlite3.Open(path)
			must(t, err)
			t.Cleanup(func() { must(t, operator.Close()) })
			must(t, operator.Exec(`PRAGMA busy_timeout = 60000`))

			node, sums, proceed := startNode(t, db), entity.Stored[int]("sum"), workflow.NewSignal[int]("proceed")
			mode.Set(node)
			add := entity.Method(sums, "add", func(sum *int, _ entity.Ctx, n int) (int, error) { *sum += n; return *sum, nil })
			_, err = sums.Join(node, entity.Sharding{Shards: 2})
			must(t, err)
			runs, err := workflow.New("add", func(w workflow.Ctx, n int) (_ string, err error) {
				if n == 0 {
					n, err = proceed.Wait(w, "wait", entity.Forever)
				}
				a, _ := workflow.Call(w, "a", add, "a", n)
				b, _ := workflow.Call(w, "b", add, "b", n)
				return fmt.Sprint(a, b), err
			}).Join(node, entity.Sharding{Shards: 2})
			must(t, err)
			expect := func(id string, begin func() error, want string) {
				t.Helper()
				err := begin()
				for try := 0; err != nil && try < 10; try++ { // the call that notices the restore may fail
					err = begin()
				}
				must(t, err)
				if got, err := runs.Result(ctx, id); got != want || err != nil {
					t.Fatalf("the run %s returns %q, %v; want %q", id, got, err, want)
				}
			}
			start := func(id string, n int) func() error { return func() error { return runs.Start(ctx, id, n) } }

			must(t, runs.Start(ctx, "waiting", 0))
			for i := range 8 {
				expect(fmt.Sprint("kept", i), start(fmt.Sprint("kept", i), 1), fmt.Sprint(i+1, i+1))
			}
			must(t, operator.Backup("main", backup))
			expect("lost", start("lost", 10), "18 18")
			must(t, operator.Restore("main", backup))
			expect("next", start("next", 100), "108 108")
			expect("waiting", func() error { return proceed.Send(ctx, runs, "waiting", 1000) }, "1108 1108")
			expect("lost", start("lost", 10), "1118 1118")
		})
	}
}
