//go:build full || acceptance

package workflow_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/shard"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/troupetest"
	"github.com/troupe-go/troupe/workflow"
)

// A faultyStore fails a share of its commits, before or after it applies them.
type faultyStore struct {
	*store.Memory
	percent atomic.Int32
	mu      sync.Mutex
	random  *rand.Rand
}

func (s *faultyStore) intN(n int) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.random.IntN(n)
}

func (s *faultyStore) Commit(ctx context.Context, b driver.Batch) error {
	time.Sleep(time.Duration(s.intN(10)) * time.Millisecond)
	if s.intN(100) >= int(s.percent.Load()) {
		return s.Memory.Commit(ctx, b)
	}
	switch s.intN(3) {
	case 0:
		return errors.New("the database is unavailable")
	case 1:
		_ = s.Memory.Commit(ctx, b)
	}
	return store.ErrUnknown
}

func TestLimitsAndStreamsWithFailingCommits(t *testing.T) {
	for seed := range 4 {
		bubble(t, fmt.Sprint(seed), func(t *testing.T) {
			db := &faultyStore{Memory: store.NewMemory(), random: rand.New(rand.NewPCG(uint64(seed), 0))}
			limit, sharding := entity.NewLimit("api", entity.Total(3), entity.Rate(10, time.Second)), few
			if seed%2 == 1 {
				sharding.Ring = &shard.Ring{}
			}
			var running, attempts atomic.Int32
			step := func(ctx context.Context) (text string, err error) {
				defer running.Add(-1)
				at := running.Add(1)
				if at > 3 {
					t.Errorf("%d steps run at once", at)
				}
				for i, attempt := db.intN(5), attempts.Add(1); i > 0 && err == nil; i-- {
					word := fmt.Sprint(attempt, ".", i, " ")
					text, err = text+word, words.Write(ctx, word)
					select {
					case <-time.After(300 * time.Millisecond):
					case <-ctx.Done():
					}
				}
				if db.intN(4) == 0 {
					return "", errors.New("busy")
				}
				return text, err
			}
			flow := workflow.New("test", func(w workflow.Ctx, earlier []string) (string, error) {
				texts, err := workflow.Each(w, "p", []int{0, 1}, 2, func(w workflow.Ctx, _ int) (string, error) {
					return workflow.Step(w, "s", step, limit.For(w.ID()), entity.Attempts(100), entity.Backoff(time.Second, 3*time.Second))
				})
				if err == nil && len(earlier) == 0 {
					return "", workflow.Continue(w, texts)
				}
				return strings.Join(append(earlier, texts...), ""), err
			}, workflow.Parallel(2))
			cluster := troupetest.New(t, 3, func(n *troupe.Node) (*workflow.Runs[[]string, string], error) {
				check(errors.Join(limit.Join(n, sharding), words.Join(n, sharding)))
				return flow.Join(n, sharding)
			}, func(_ int, c *troupe.Config) { c.Store, c.Log = db, slog.New(slog.DiscardHandler) })
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
			defer cancel()
			var readers sync.WaitGroup
			runs := cluster.App(0)
			for i := range 12 {
				id := fmt.Sprint(i)
				check(runs.Start(ctx, id, nil))
				readers.Go(func() {
					texts := map[string]string{}
					for c, err := range words.Read(ctx, runs, id, 0) {
						equal(t, err, nil)
						texts[c.Step] += c.Value
						if c.Reset {
							texts[c.Step] = ""
						}
					}
					equal(t, texts["p/0/s"]+texts["p/1/s"]+texts["p/0/s@1"]+texts["p/1/s@1"]+"<nil>", fmt.Sprint(runs.Result(ctx, id)))
				})
			}
			for range 4 {
				db.percent.Store([]int32{10, 40, 100}[db.intN(3)])
				time.Sleep(time.Duration(1+db.intN(15)) * time.Second)
				db.percent.Store(10)
				node := 1 + db.intN(2)
				if db.intN(2) == 0 {
					cluster.Kill(node)
				} else {
					_ = cluster.Leave(node)
				}
				check(cluster.Restart(node))
			}
			db.percent.Store(0)
			readers.Wait()
		})
	}
}
