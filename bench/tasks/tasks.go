package main

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/bench/internal/pgmeter"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/store/postgres"
)

const (
	callers = 64
	window  = 8192 // unfinished operations, beyond which callers wait
)

// An app counts the messages and results that its entities have committed.
type app struct {
	orders *entity.Client[int]
	done   atomic.Int64
	slots  chan struct{}
}

var (
	orders = entity.EventSourced("order", func(n *int, _ any) { *n++ }, entity.Event[int]("event"))
	nap    = entity.NewTask[time.Duration, entity.None]("nap", entity.Parallel(10_000))
	note   = entity.Method(orders, "note", func(_ *int, c entity.Ctx, _ entity.None) (entity.None, error) { return count(c) })
	ended  = entity.Method(orders, "ended", func(_ *int, c entity.Ctx, r entity.Result[entity.None]) (entity.None, error) {
		check(r.Err)
		return count(c)
	})
	begin = entity.Method(orders, "begin", func(_ *int, c entity.Ctx, d time.Duration) (entity.TaskID, error) {
		return entity.Start(c, nap, d, ended), nil
	})
	write = entity.Method(orders, "write", func(n *int, c entity.Ctx, _ entity.None) (int, error) {
		c.Emit(1)
		return *n, nil
	})
)

func count(c entity.Ctx) (entity.None, error) {
	c.Emit(1)
	c.AfterCommit(func(ctx context.Context) {
		a := entity.Get[*app](ctx)
		a.done.Add(1)
		<-a.slots
	})
	return entity.None{}, nil
}

func join(ctx context.Context, node *troupe.Node, slots int) *app {
	a := &app{slots: make(chan struct{}, slots)}
	entity.Provide(node, a)
	check(nap.Join(node, func(_ context.Context, d time.Duration) (entity.None, error) {
		time.Sleep(d)
		return entity.None{}, nil
	}))
	a.orders = must(orders.Join(node))
	each(1000, callers, func(id string) { a.start(ctx, id, 0) }) // allocates the shards
	a.drain()
	return a
}

func (a *app) start(ctx context.Context, id string, d time.Duration) {
	a.slots <- struct{}{}
	must(begin(ctx, a.orders, id, d))
}

func (a *app) drain() {
	for len(a.slots) > 0 {
		time.Sleep(time.Millisecond)
	}
}

// rate returns how many operations end each second, counting the time to finish the last.
func (a *app) rate(operation func(id string)) float64 {
	began, before := time.Now(), a.done.Load()
	each(callers, callers, func(id string) {
		for time.Since(began) < *duration {
			operation(id)
		}
	})
	a.drain()
	return float64(a.done.Load()-before) / time.Since(began).Seconds()
}

func (a *app) send(ctx context.Context, id string) {
	a.slots <- struct{}{}
	check(note.SendDurable(ctx, a.orders, id, entity.None{}))
}

func taskRate(ctx context.Context) {
	node, stop := start(ctx, "rate", open(ctx))
	defer stop()
	a := join(ctx, node, window)
	var messages, tasks []float64
	for range 3 {
		messages = append(messages, a.rate(func(id string) { a.send(ctx, id) }))
		tasks = append(tasks, a.rate(func(id string) { a.start(ctx, id, 0) }))
	}
	fmt.Printf("empty tasks: %.0f/s %.0f; durable messages: %.0f/s %.0f; ratio %.2f\n",
		median(tasks), tasks, median(messages), messages, median(tasks)/median(messages))
}

// taskRequests repeats a round of taskRate through a proxy that counts database requests.
func taskRequests(ctx context.Context) {
	proxy := must(pgmeter.NewProxy(*url, 0))
	defer proxy.Close()
	node, stop := start(ctx, "requests", must(postgres.Open(ctx, postgres.Config{URL: proxy.URL, Schema: *schema})))
	defer stop()
	a := join(ctx, node, window)
	requests := func(operation func(id string)) float64 {
		sent, done := proxy.Requests(), a.done.Load()
		a.rate(operation)
		return float64(proxy.Requests()-sent) / float64(a.done.Load()-done)
	}
	message := requests(func(id string) { a.send(ctx, id) })
	task := requests(func(id string) { a.start(ctx, id, 0) })
	fmt.Printf("database requests: %.3f for an empty task, %.3f for a durable message\n", task, message)
}

func sleepingTasks(ctx context.Context) {
	const tasks = 10_000
	node, stop := start(ctx, "sleep", open(ctx))
	defer stop()
	a := join(ctx, node, tasks)
	began, finished := time.Now(), make(chan time.Duration, 1)
	go func() {
		each(tasks, callers, func(id string) { a.start(ctx, id[max(0, len(id)-3):], 10*time.Second) })
		a.drain()
		finished <- time.Since(began)
	}()
	var latencies []time.Duration
	for len(finished) == 0 {
		called := time.Now()
		must(write(ctx, a.orders, "other", entity.None{}))
		latencies = append(latencies, time.Since(called))
		time.Sleep(10 * time.Millisecond)
	}
	fmt.Printf("%d tasks of 10 s: done in %.1f s; other durable calls p50 %v, p99 %v\n",
		tasks, (<-finished).Seconds(), percentile(latencies, 50), percentile(latencies, 99))
}
