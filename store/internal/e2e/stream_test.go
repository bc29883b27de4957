//go:build full || acceptance

package e2e

import (
	"context"
	"errors"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ncruces/go-sqlite3"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/store/sqlite"
	"github.com/troupe-go/troupe/troupetest"
	"github.com/troupe-go/troupe/workflow"
)

func TestARestoreLeavesNoGapInAStream(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, path, backup := t.Context(), filepath.Join(t.TempDir(), "db"), filepath.Join(t.TempDir(), "backup")
		db, err := sqlite.Open(ctx, sqlite.Config{Path: path})
		must(t, err)
		t.Cleanup(func() { must(t, db.Close()) })
		operator, err := sqlite3.Open(path)
		must(t, err)
		t.Cleanup(func() { must(t, operator.Close()) })

		words, few := entity.NewStream[string]("words"), entity.Sharding{Shards: 2}
		flow := workflow.New("test", func(w workflow.Ctx, _ int) (int, error) {
			return workflow.Step(w, "s", func(ctx context.Context) (_ int, err error) {
				for _, word := range []string{"a", "b", "c"} {
					err = errors.Join(err, words.Write(ctx, word))
					time.Sleep(2 * time.Second)
				}
				return 0, err
			})
		})
		runs := troupetest.New(t, 1, func(n *troupe.Node) (*workflow.Runs[int, int], error) {
			must(t, words.Join(n, few))
			return flow.Join(n, few)
		}, func(_ int, c *troupe.Config) { c.Store = db }).App(0)

		must(t, runs.Start(ctx, "a", 0))
		time.Sleep(1111 * time.Millisecond)
		must(t, operator.Backup("main", backup))
		time.Sleep(2 * time.Second)
		must(t, operator.Restore("main", backup))
		time.Sleep(time.Minute)
		_, err = runs.Result(ctx, "a")
		must(t, err)
		text := ""
		for c, err := range words.Read(ctx, runs, "a", 0) {
			must(t, err)
			text += c.Value
			if c.Reset {
				text = ""
			}
		}
		if text != "abc" {
			t.Errorf("the successful attempt has the chunks %q", text)
		}
	})
}
