//go:build full || acceptance

package e2e

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/workflow"
)

// TestTasksAndWorkflowsResumeAfterACrash kills a node while all its tasks and steps are running.
func TestTasksAndWorkflowsResumeAfterACrash(t *testing.T) {
	onEveryStore(t, func(t *testing.T, db store.Store) {
		const orders = 10
		typ, double := entity.Stored[[]int]("order"), entity.NewTask[int, int]("double", entity.Backoff(time.Millisecond, time.Millisecond))
		done := entity.Method(typ, "done", func(s *[]int, _ entity.Ctx, r entity.Result[int]) (int, error) {
			*s = append(*s, r.Value)
			return 0, r.Err
		})
		start := entity.Method(typ, "start", func(_ *[]int, c entity.Ctx, n int) (entity.TaskID, error) {
			return entity.Start(c, double, n, done), nil
		})
		results := entity.View(typ, "results", func(s *[]int, _ entity.None) ([]int, error) { return *s, nil })
		work := func(ctx context.Context, n int) (int, error) {
			if entity.TaskAttempt(ctx) == 1 {
				return 0, errors.New("busy")
			}
			if running := entity.Get[*sync.WaitGroup](ctx); running != nil {
				running.Done()
				<-ctx.Done()
			}
			return 2 * n, ctx.Err()
		}
		flow := workflow.New("flow", func(w workflow.Ctx, n int) (entity.TaskID, error) {
			n, err := workflow.Step(w, "double", func(ctx context.Context) (int, error) { return work(ctx, n) }, entity.Backoff(time.Millisecond, time.Millisecond))
			if err != nil {
				return "", err
			}
			return workflow.Call(w, "start", start, "flow "+w.ID(), n)
		})

		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
		defer cancel()
		running := new(sync.WaitGroup)
		running.Add(2 * orders)
		for _, before := range []bool{true, false} {
			n := startNode(t, db)
			entity.Provide(n, running)
			err := double.Join(n, work, entity.Sharding{Shards: 4})
			client, joinErr := typ.Join(n, entity.Sharding{Shards: 4})
			runs, flowErr := flow.Join(n, entity.Sharding{Shards: 4})
			must(t, errors.Join(err, joinErr, flowErr))
			for i := 0; before && i < orders; i++ {
				_, err := start(ctx, client, fmt.Sprint(i), i)
				must(t, errors.Join(err, runs.Start(ctx, fmt.Sprint(i), i)))
			}
			if before {
				running.Wait()
				n.Kill()
				running = nil
				continue
			}
			for i := range orders {
				for id, want := range map[string]int{fmt.Sprint(i): 2 * i, fmt.Sprint("flow ", i): 4 * i} {
					for u, err := range results.Watch(ctx, client, id, entity.None{}, 0) {
						if must(t, err); len(u.Value) > 0 {
							if len(u.Value) != 1 || u.Value[0] != want {
								t.Errorf("results of %s: %v, want %d", id, u.Value, want)
							}
							break
						}
					}
				}
			}
		}
	})
}
