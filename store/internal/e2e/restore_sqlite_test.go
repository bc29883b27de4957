//go:build full || acceptance

package e2e

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ncruces/go-sqlite3"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/projection"
	"github.com/troupe-go/troupe/shard"
	"github.com/troupe-go/troupe/store/sqlite"
)

// The file is restored under a running node, and other entities commit before its periodic check.
func TestNodeNoticesThatItsSQLiteFileWasRestored(t *testing.T) {
	for placed, ring := range map[string]*shard.Ring{"coordinator": nil, "ring": patientRing()} {
		t.Run(placed, func(t *testing.T) {
			t.Parallel()
			ctx, path, backup := t.Context(), filepath.Join(t.TempDir(), "db"), filepath.Join(t.TempDir(), "backup")
			db, err := sqlite.Open(ctx, sqlite.Config{Path: path})
			must(t, err)
			t.Cleanup(func() { must(t, db.Close()) })
			operator, err := sqlite3.Open(path)
			must(t, err)
			t.Cleanup(func() { must(t, operator.Close()) })
			must(t, operator.Exec(`PRAGMA busy_timeout = 60000`))

			l := &ledgers{counters: counters{t: t, node: startNode(t, db)}}
			typ := entity.EventSourced("counter", func(sum *int, e any) { *sum += e.(int) }, entity.Event[int]("added"))
			l.add = entity.Method(typ, "add", func(sum *int, ctx entity.Ctx, n int) (int, error) {
				ctx.Emit(n)
				return *sum, nil
			})
			view := entity.View(typ, "sum", func(sum *int, _ entity.None) (int, error) { return *sum, nil })
			l.client, err = typ.Join(l.node, entity.Sharding{Shards: 4, Ring: ring})
			must(t, err)
			l.clients = []*entity.Client[int]{l.client, l.client, l.client}
			_, err = projection.Join(l.node, l.client, projection.Config{Name: "seen", Handler: projection.AtLeastOnce(l.project, nil)})
			must(t, err)

			all := accounts(33)
			viewed, others := all[:1], all[1:]
			l.addToAll(all, 1, 1, 1)
			must(t, operator.Backup("main", backup))
			l.addToAll(viewed, 100, 2, 101)
			must(t, operator.Restore("main", backup))
			l.addToAll(others, 10, 2, 11)

			if sum, err := view(ctx, l.client, viewed[0], entity.None{}); sum != 1 || err != nil {
				t.Errorf("the view shows %d, %v; the file has 1", sum, err)
			}
			if waits := fmt.Sprint(l.node.Why().Waits); !strings.Contains(waits, "counter reload their state") {
				t.Errorf("/why does not report the restore: %s", waits)
			}
			l.addToAll(viewed, 1000, 2, 1001)
		})
	}
}
