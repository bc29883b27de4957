package main

import (
	"context"
	"crypto/rand"
	"fmt"
	"os"
	"runtime"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/bench/internal/pgmeter"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/workflow"
)

// cpuMeter returns a function that reads the CPU time of this process and of the server.
func cpuMeter(ctx context.Context) func() time.Duration {
	conn := must(pgx.Connect(ctx, *url))
	server := must(pgmeter.Postmaster(ctx, conn))
	check(conn.Close(ctx))
	return func() time.Duration { return pgmeter.CPU(os.Getpid()) + pgmeter.CPU(server) }
}

// limitedTasks joins a task under a limit, and returns a function that starts some for a tenant.
func limitedTasks(ctx context.Context, n *troupe.Node, limit *entity.Limit, work func(tenant string)) func(tenant string, count int) {
	type order struct {
		Tenant string
		Count  int
	}
	typ, task := entity.Stored[int]("caller"), entity.NewTask[string, int]("limited")
	done := entity.Method(typ, "done", func(*int, entity.Ctx, entity.Result[int]) (int, error) { return 0, nil })
	begin := entity.Method(typ, "begin", func(_ *int, c entity.Ctx, o order) (int, error) {
		for range o.Count {
			entity.Start(c, task.With(limit.For(o.Tenant)), o.Tenant, done)
		}
		return 0, nil
	})
	check(limit.Join(n))
	check(task.Join(n, func(_ context.Context, tenant string) (int, error) {
		work(tenant)
		return 0, nil
	}))
	clients := must(typ.Join(n))
	return func(tenant string, count int) {
		each((count+99)/100, 4, func(string) { must(begin(ctx, clients, rand.Text(), order{tenant, min(count, 100)})) })
	}
}

func awaitLimited(n *troupe.Node, count int) {
	for waiting := 0; waiting < count; time.Sleep(200 * time.Millisecond) {
		for _, w := range n.Why().Waits {
			if w.What == entity.WaitLimit {
				must(fmt.Sscan(w.Why, &waiting))
			}
		}
	}
}

func fairness(ctx context.Context) {
	const takes = 200 * time.Millisecond
	node, stop := start(ctx, "fair", open(ctx))
	defer stop()
	began := make(chan time.Time)
	add := limitedTasks(ctx, node, entity.NewLimit("api", entity.Total(5)), func(tenant string) {
		if tenant == "small" {
			began <- time.Now()
		}
		time.Sleep(takes)
	})
	wait := func() float64 {
		asked := time.Now()
		add("small", 1)
		return float64((<-began).Sub(asked)) / float64(takes)
	}
	add("large", 11_000)
	atOnce := wait()
	awaitLimited(node, 10_000)
	longest := 0.0
	for range 20 {
		time.Sleep(takes * 7 / 6)
		longest = max(longest, wait())
	}
	fmt.Printf("one task behind 10,000 of another tenant: starts within %.2f task durations; %.2f right after their start\n", longest, atOnce)
}

func backlog(ctx context.Context) {
	small, large := grantCost(ctx, 1000), grantCost(ctx, 100_000)
	fmt.Printf("cost of a grant with 100,000 waiting: %.2f x that with 1,000\n", float64(large)/float64(small))
}

// grantCost returns the CPU time of a task, from its start to its result, while the backlog has a constant size.
func grantCost(ctx context.Context, waiting int) time.Duration {
	const permits, round, rounds = 20, 500, 40
	node, stop := start(ctx, fmt.Sprint("backlog", waiting), open(ctx))
	defer stop()
	proceed := make(chan struct{})
	defer close(proceed)
	add := limitedTasks(ctx, node, entity.NewLimit("api", entity.PerKey(permits)), func(string) { <-proceed })
	add("a", waiting)
	awaitLimited(node, waiting-permits)
	time.Sleep(30 * time.Second) // until the tasks' entities are passivated
	runtime.GC()
	var memory runtime.MemStats
	runtime.ReadMemStats(&memory)
	goroutines, cpu := runtime.NumGoroutine(), cpuMeter(ctx)
	before := cpu()
	for range rounds {
		add("a", round)
		for range round {
			proceed <- struct{}{}
		}
	}
	cost := (cpu() - before) / (round * rounds)
	fmt.Printf("%d tasks wait: %d goroutines, %d MB, %v of CPU for each grant\n", waiting, goroutines, memory.HeapAlloc/1e6, cost)
	return cost
}

func freePermits(ctx context.Context) {
	node, stop := start(ctx, "permits", open(ctx))
	defer stop()
	limits := []*entity.Limit{nil, entity.NewLimit("keys", entity.PerKey(1000)), entity.NewLimit("rate", entity.Rate(1e6, time.Second))}
	check(limits[1].Join(node))
	check(limits[2].Join(node))
	runs := must(workflow.New("steps", func(w workflow.Ctx, limit int) (int, error) {
		var options []entity.Option
		if limit > 0 {
			options = append(options, limits[limit].For("a"))
		}
		for i := range 9 {
			must(workflow.Step(w, fmt.Sprint(i), func(context.Context) (int, error) { return 0, nil }, options...))
		}
		return 0, nil
	}).Join(node))
	var rates [3][]float64
	for i := range 4 * len(limits) {
		var steps atomic.Int64
		limit, began := i%len(limits), time.Now()
		each(64, 64, func(string) {
			for time.Since(began) < *duration/2 {
				id := rand.Text()
				check(runs.Start(ctx, id, limit))
				must(runs.Result(ctx, id))
				steps.Add(9)
			}
		})
		rates[limit] = append(rates[limit], float64(steps.Load())/time.Since(began).Seconds())
	}
	plain := median(rates[0][1:])
	fmt.Printf("empty steps: %.0f/s without a limit; %.2f x under PerKey, %.2f x under Rate\n", plain, median(rates[1][1:])/plain, median(rates[2][1:])/plain)
}
