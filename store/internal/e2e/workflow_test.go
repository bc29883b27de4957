//go:build full || acceptance

package e2e

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/workflow"
)

// TestARunsLogIsRewritten compacts and restarts a run that is larger than an ordinary commit, and then
// deletes it.
func TestARunsLogIsRewritten(t *testing.T) {
	onEveryStore(t, func(t *testing.T, db store.Store) {
		const attempts = 400
		resume := workflow.NewSignal[int]("resume")
		flow := workflow.New("flow", func(w workflow.Ctx, _ int) (int, error) {
			_, err := workflow.Step(w, "retries", func(ctx context.Context) (int, error) {
				if entity.TaskAttempt(ctx) < attempts {
					return 0, fmt.Errorf("%300s", "busy")
				}
				return 0, nil
			}, entity.Backoff(time.Microsecond, time.Microsecond))
			pages, failed := workflow.Each(w, "pages", make([]int, 6), 2, func(w workflow.Ctx, _ int) ([]byte, error) {
				return workflow.Step(w, "read", func(context.Context) ([]byte, error) { return make([]byte, 900<<10), nil })
			})
			n, late := resume.Wait(w, "resume", entity.Forever)
			return n + len(pages[5]), errors.Join(err, failed, late)
		})
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
		defer cancel()
		stored := func(cluster string) int {
			found, err := db.Load(ctx, driver.TypeID{Cluster: cluster, Type: "workflow.flow"}, []driver.Query{{Entity: "a", Limit: driver.MaxPage}})
			must(t, err)
			return len(found[0].Events)
		}
		for _, first := range []bool{true, false} {
			n := startNode(t, db)
			runs, err := flow.Join(n, entity.Sharding{Shards: 1})
			must(t, err)
			if first {
				must(t, resume.SendOrStart(ctx, runs, "a", 0, 7))
			}
			_, err = runs.Result(ctx, "a")
			must(t, err)
			if events := stored(n.Name()); events > attempts/2 {
				t.Errorf("%d events are stored", events)
			}
			_, err = runs.Restart(ctx, "a", workflow.From("resume"))
			must(t, err)
			if result, err := runs.Result(ctx, "a"); result != 7+900<<10 || err != nil {
				t.Errorf("result: %d, %v", result, err)
			}
			if first {
				_, _, err = db.Purge(ctx, driver.TypeID{Cluster: n.Name(), Type: "workflow.flow"}, "", driver.MaxPage, time.Now().Add(48*time.Hour))
				must(t, err)
				n.Kill()
				continue
			}
			must(t, runs.Delete(ctx, "a"))
			if events := stored(n.Name()); events > 0 {
				t.Errorf("%d events are left", events)
			}
		}
	})
}
