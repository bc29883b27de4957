//go:build full || acceptance

package loadtest

import (
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/testing/tier"
	"github.com/troupe-go/troupe/shard"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/troupetest"
	"github.com/troupe-go/troupe/wire"
)

// Stops that come in small groups cannot hold up other entities; BenchmarkAskWhilePassivating
// measures the latency.
func TestEntitiesIdleTogetherStopInTimeAndGradually(t *testing.T) {
	const idle, mostAtOnce = 2 * time.Minute, 512
	entities := 100_000
	if tier.Short() {
		entities = 10_000
	}
	eachAuthority(t, func(t *testing.T, ring *shard.Ring) {
		var mu sync.Mutex
		stops := map[time.Time]int{} // by 50 ms
		var start actor.Start[job] = func(c *actor.Ctx[job]) (actor.Behavior[job], error) {
			c.Cleanup(func() {
				mu.Lock()
				defer mu.Unlock()
				stops[time.Now().Truncate(50*ms)]++
			})
			return func(*actor.Ctx[job], job) error { return nil }, nil
		}
		c := troupetest.New(t, 1, func(n *troupe.Node) (*shard.Entities[job], error) {
			return shard.Join(n, shard.Type[job]{Name: "idle", Ring: ring, Protocol: wire.MustProtocol[job](wire.Request("job", job{})), Start: start})
		}, func(_ int, cfg *troupe.Config) { cfg.Store = store.NewMemory() })
		time.Sleep(10 * time.Second)
		began := time.Now()
		for i := range entities {
			if err := c.App(0).Ref(strconv.Itoa(i)).TellWait(t.Context(), job{}); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(time.Until(began.Add(idle * 3 / 2)))
		mu.Lock()
		defer mu.Unlock()
		stopped := 0
		for at, n := range stops {
			if stopped += n; n > mostAtOnce || at.Before(began.Add(idle-50*ms)) {
				t.Errorf("%d entities stopped after %v", n, at.Sub(began))
				return
			}
		}
		if stopped != entities {
			t.Errorf("%d entities remain after three minutes", entities-stopped)
		}
	})
}

// BenchmarkAskWhilePassivating asks one entity every millisecond, first while 100,000 others are
// idle and then while they stop, ten times as fast as with the default Idle.
func BenchmarkAskWhilePassivating(b *testing.B) {
	const entities, idle = 100_000, 12 * time.Second
	start := func(*actor.Ctx[job]) (actor.Behavior[job], error) {
		return func(c *actor.Ctx[job], j job) error { return j.Reply.Send(c, troupe.ID{}) }, nil
	}
	on := troupetest.New(b, 1, func(n *troupe.Node) (*shard.Entities[job], error) {
		return shard.Join(n, shard.Type[job]{Name: "idle", Idle: idle, Protocol: wire.MustProtocol[job](wire.Request("job", job{})), Start: start})
	}).App(0)
	ask := func(id int) time.Duration {
		began := time.Now()
		if _, err := actor.Ask(b.Context(), on.Ref(strconv.Itoa(id)), job{}); err != nil {
			b.Fatal(err)
		}
		return time.Since(began)
	}
	p99 := func(until time.Time) float64 {
		var took []time.Duration
		for ; time.Now().Before(until); time.Sleep(ms) {
			took = append(took, ask(0))
		}
		slices.Sort(took)
		return float64(took[len(took)*99/100].Microseconds())
	}
	for b.Loop() {
		began := time.Now()
		for id := range entities {
			ask(id)
		}
		filled := time.Now()
		b.ReportMetric(p99(began.Add(idle)), "p99-µs-before")
		b.ReportMetric(p99(filled.Add(idle*3/2)), "p99-µs-during")
	}
}
