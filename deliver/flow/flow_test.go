package flow_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/deliver/flow"
	"github.com/troupe-go/troupe/internal/testing/tier"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/storetest"
	"github.com/troupe-go/troupe/troupetest"
)

func start(t *testing.T, nodes int, db store.Store) (*troupetest.Cluster[any], context.Context) {
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	t.Cleanup(cancel)
	return troupetest.New[any](t, nodes, nil, func(_ int, c *troupe.Config) { c.Store = db }), ctx
}

func equal[T comparable](t *testing.T, got, want T) {
	t.Helper()
	if got != want {
		t.Fatalf("got %v, want %v", got, want)
	}
}

type recorder struct {
	mu  sync.Mutex
	got []int
}

func (r *recorder) add(n int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.got = append(r.got, n)
}

func (r *recorder) all() []int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.got)
}

func (r *recorder) taking(d time.Duration) flow.Handler[int] {
	return func(ctx context.Context, m flow.Message[int]) error {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(d):
			r.add(m.Value)
			return nil
		}
	}
}

func sendAll(ctx context.Context, p *flow.Producer[int], from, to int) {
	for n := from; n <= to; n++ {
		must(p.Send(ctx, n))
	}
}

// A demandCounter stands in for a mailbox, and fails the test if it ever holds two demands.
type demandCounter struct {
	t       *testing.T
	pending chan demand
}

func (demandCounter) Describe(string) string { return "demand" }

func (d demandCounter) Deliver(_ context.Context, _ string, m demand) error {
	select {
	case d.pending <- m:
	default:
		d.t.Error("two demands are outstanding")
	}
	return nil
}

func TestDEL01(t *testing.T) {
	tier.Need(t, tier.Full)
	synctest.Test(t, func(t *testing.T) {
		const jobs, stored = 10_000, 500
		c, ctx := start(t, 3, store.NewMemory())
		s := flow.Stream[int]{Name: "jobs", WorkPulling: true, Durable: true}
		sendAll(ctx, must(s.Produce(ctx, c.Node(1))), 1, stored)
		c.Kill(1)
		check(c.Restart(1))

		p, demands := must(s.Produce(ctx, c.Node(0))), demandCounter{t, make(chan demand, 1)}
		flow.OnDemand(p, actor.NewRef(demands, ""), demand{})
		var done [3]recorder
		var last *flow.Consumer
		for i := range done {
			last = must(s.Consume(ctx, c.Node(i), done[i].taking(time.Duration(i+1)*time.Millisecond)))
		}
		time.Sleep(20 * time.Millisecond) // the stored jobs are being redelivered
		last.Close()
		must(s.Consume(ctx, c.Node(2), done[2].taking(3*time.Millisecond)))
		time.Sleep(3 * time.Second)
		for n := stored + 1; n <= jobs; n++ {
			<-demands.pending
			equal(t, p.Stats().Unacknowledged < 3*32, true)
			equal(t, len(demands.pending), 0)
			equal(t, must(p.Send(ctx, n)), uint64(n))
		}
		check(p.Flush(ctx))
		all := slices.Concat(done[0].all(), done[1].all(), done[2].all())
		slices.Sort(all)
		equal(t, len(all), jobs)
		equal(t, len(slices.Compact(all)), jobs)
		equal(t, p.Stats().Acknowledged, jobs)
		equal(t, p.Stats().Redelivered > 0, true)
		equal(t, len(demands.pending), 1)
		equal(t, len(done[0].all()) > 2*len(done[2].all()), true)
	})
}

func TestOrderSurvivesFaults(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db := storetest.NewFaulty(store.NewMemory())
		c, ctx := start(t, 3, db)
		var r recorder
		s := flow.Stream[int]{Name: "s", Durable: true, Window: 4}
		must(s.Consume(ctx, c.Node(1), r.taking(700*time.Millisecond)))
		p := must(s.Produce(ctx, c.Node(0)))
		db.Set(storetest.LoseAnswer)
		time.AfterFunc(time.Second, func() { db.Set(storetest.None) })
		sendAll(ctx, p, 1, 15)
		c.Partition(1)
		time.Sleep(2 * time.Second)
		p.Close()
		p = must(s.Produce(ctx, c.Node(0)))
		c.Heal()
		time.Sleep(3 * time.Second)
		must(s.Consume(ctx, c.Node(2), r.taking(0))) // stands by
		time.Sleep(1150 * time.Millisecond)
		equal(t, p.Stats().Unacknowledged > 0, true)
		c.Kill(1)
		check(p.Flush(ctx))
		equal(t, fmt.Sprint(r.all()), "[1 2 3 4 5 6 7 8 9 10 11 12 13 14 15]")
	})
}

func TestRestartRedeliversOnlyUnacknowledgedJobs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ctx := start(t, 1, store.NewMemory())
		n, s := c.Node(0), flow.Stream[int]{Name: "s", Durable: true, WorkPulling: true, Window: 1}
		first, stop := context.WithCancel(ctx)
		for range 3 {
			must(s.Consume(first, n, func(_ context.Context, m flow.Message[int]) error {
				if m.Value == 2 || m.Value == 1100 || m.Value == 5 && m.Attempt < 3 {
					panic("bad job")
				}
				return nil
			}))
		}
		sendAll(ctx, must(s.Produce(first, n)), 1, 1200)
		time.Sleep(5 * time.Second)
		stop()
		synctest.Wait()
		var r recorder
		must(s.Consume(ctx, n, r.taking(30*time.Second)))
		check(must(s.Produce(ctx, n)).Flush(ctx))
		equal(t, fmt.Sprint(r.all()), "[2 1100]")
	})
}

func TestActorRestartRedelivers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := start(t, 2, nil)
		var r recorder
		var failed atomic.Bool
		must(actor.Spawn(c.Node(0), "source", source(c.Node(0), 5)))
		must(actor.Spawn(c.Node(1), "sink", sink(c.Node(1), func(n int) {
			if n == 9 && !failed.Swap(true) {
				panic("once")
			}
			r.add(n)
		}), actor.Restart(1)))
		time.Sleep(time.Second)
		equal(t, fmt.Sprint(r.all()), "[1 4 9 16 25]")
	})
}

func TestUndecodableMessageCanBeSkipped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ctx := start(t, 2, store.NewMemory())
		old := must(flow.Stream[string]{Name: "s", Durable: true}.Produce(ctx, c.Node(0)))
		must(old.Send(ctx, "old"))
		old.Close()

		var r recorder
		s := flow.Stream[int]{Name: "s", Durable: true}
		p, blocked := must(s.Produce(ctx, c.Node(0))), must(s.Consume(ctx, c.Node(1), r.taking(0)))
		sendAll(ctx, p, 7, 8)
		time.Sleep(time.Minute)
		equal(t, p.Stats().Unacknowledged, 3)
		blocked.Close()

		s.Undecodable = func(_ context.Context, m flow.Message[[]byte], err error) error {
			if m.Attempt == 1 || err == nil || !strings.HasSuffix(string(m.Value), "old") {
				return errors.New("not yet")
			}
			r.add(-int(m.Seq))
			return nil
		}
		must(s.Consume(ctx, c.Node(1), r.taking(0)))
		check(p.Flush(ctx))
		equal(t, fmt.Sprint(r.all()), "[-1 7 8]")
	})
}

func TestLimits(t *testing.T) {
	tier.Need(t, tier.Full)
	synctest.Test(t, func(t *testing.T) {
		c, ctx := start(t, 2, nil)
		for _, s := range []flow.Stream[int]{{}, {Name: "s", Window: -1}, {Name: "s", Buffer: 1e6}, {Name: "s", Durable: true}} {
			_, err := s.Produce(ctx, c.Node(0))
			equal(t, err != nil, true)
		}
		for size, fit := range map[int]int{1: 100, 1<<20 - 2<<10: 65} {
			s := flow.Stream[[]byte]{Name: fmt.Sprint(size), Buffer: 100}
			p := must(s.Produce(ctx, c.Node(0)))
			_, err := p.Send(ctx, make([]byte, 1<<20))
			equal(t, errors.Is(err, flow.ErrTooLarge), true)
			short, cancel := context.WithTimeout(ctx, time.Second)
			for err = nil; err == nil; {
				_, err = p.Send(short, make([]byte, size))
			}
			cancel()
			equal(t, p.Stats().Unacknowledged, fit)
			must(s.Consume(ctx, c.Node(1), func(context.Context, flow.Message[[]byte]) error { return nil }))
			check(p.Flush(ctx))
		}
	})
}
