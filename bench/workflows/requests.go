package main

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/google/uuid"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/bench/internal/pgmeter"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/workflow"
)

// coldCalls counts the requests of single keyed calls. The median leaves out periodic requests.
func coldCalls(ctx context.Context) {
	const n = 201
	proxy := must(pgmeter.NewProxy(*url, 0))
	defer proxy.Close()
	s := setup{Nodes: 1, URL: proxy.URL, Schema: *schema}
	keyed := func(client *entity.Client[int], id string) {
		expect("result of a call", must(add(entity.WithKey(ctx, uuid.NewString()), client, id, 0)), 1)
	}

	node, stop := s.startNode(ctx, "cold")
	client := must(counters.Join(node))
	each(0, n, func(id string) { keyed(client, id) })
	check(node.Leave(ctx))
	stop()

	node, stop = s.startNode(ctx, "cold")
	defer stop()
	client = must(counters.Join(node))
	each(2*n, 5000, func(id string) { keyed(client, id) }) // allocates the shards
	measure := func(first, events int) float64 {
		var requests []float64
		for i := first; i < first+n; i++ {
			before := proxy.Requests()
			keyed(client, strconv.Itoa(i))
			requests = append(requests, float64(proxy.Requests()-before))
			expect("events of an entity", must(total(ctx, client, strconv.Itoa(i), entity.None{})), events)
		}
		return median(requests)
	}
	for _, row := range []struct {
		name          string
		first, events int
	}{{"a cold entity", 0, 1}, {"a new entity", n, 0}} {
		loading := measure(row.first, row.events+1)
		next := measure(row.first, row.events+2)
		fmt.Printf("requests of a keyed call to %s: %.0f; of the next one: %.0f\n", row.name, loading, next)
	}
}

// idleNodes counts the requests of idle clusters, two at a time.
func idleNodes(ctx context.Context) {
	countIdle(ctx, "coordinator", false)
	countIdle(ctx, "ring", true)
}

func countIdle(ctx context.Context, placement string, ring bool) {
	const settle = 5 * time.Second
	sizes := []int{40, 120}
	var proxies []*pgmeter.Proxy
	for _, types := range sizes {
		proxy := must(pgmeter.NewProxy(*url, 0))
		defer proxy.Close()
		c := startCluster(ctx, setup{Kind: manyTypes, Nodes: 3, Types: types, Ring: ring, URL: proxy.URL})
		defer c.stop(ctx)
		c.round(load{Callers: 24, Steps: 1}) // 24 IDs of each type, so that every node hosts some
		proxies = append(proxies, proxy)
	}
	time.Sleep(settle)
	var before []int64
	for _, p := range proxies {
		before = append(before, p.Requests())
	}
	time.Sleep(*idleFor)
	for i, p := range proxies {
		rate := float64(p.Requests()-before[i]) / idleFor.Seconds()
		fmt.Printf("three idle nodes, %s, %d types: %.1f requests a second\n", placement, sizes[i], rate)
	}
}

// joinTypes joins n types: half are entity types, a quarter tasks and a quarter workflows.
func joinTypes(ctx context.Context, node *troupe.Node, n int, sharding entity.Sharding) app {
	var uses []func()
	for i := range n / 4 {
		uses = append(uses, joinFour(ctx, node, strconv.Itoa(i), sharding))
	}
	return app{run: func(steps int) int {
		for _, use := range uses {
			use()
		}
		return steps // each use has checked its own results
	}}
}

// joinFour joins two entity types, a task and a workflow, and returns a function that uses each once.
func joinFour(ctx context.Context, node *troupe.Node, suffix string, sharding entity.Sharding) (use func()) {
	logs := entity.EventSourced("log"+suffix, func(n *int, _ any) { *n++ }, entity.Event[int]("added"))
	write := entity.Method(logs, "write", func(n *int, c entity.Ctx, _ int) (int, error) {
		c.Emit(1)
		return *n, nil
	})
	task := entity.NewTask[int, int]("task" + suffix)
	jobs := entity.Stored[int]("job" + suffix)
	done := entity.Method(jobs, "done", func(n *int, _ entity.Ctx, r entity.Result[int]) (int, error) {
		*n = r.Value
		return *n, r.Err
	})
	begin := entity.Method(jobs, "begin", func(_ *int, c entity.Ctx, arg int) (entity.TaskID, error) {
		return entity.Start(c, task, arg, done), nil
	})
	read := entity.Method(jobs, "read", func(n *int, _ entity.Ctx, _ int) (int, error) { return *n, nil })

	check(task.Join(node, func(_ context.Context, arg int) (int, error) { return arg, nil }, sharding))
	logClient, jobClient := must(logs.Join(node, sharding)), must(jobs.Join(node, sharding))
	runs := must(workflow.New("flow"+suffix, countSteps).Join(node, sharding))
	return func() {
		ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
		defer cancel()
		id := uuid.NewString()
		expect("events of an entity", must(write(ctx, logClient, id, 0)), 1)
		expect("result of a run", execute(ctx, runs, id, 1), 1)
		must(begin(ctx, jobClient, id, 1))
		for must(read(ctx, jobClient, id, 0)) != 1 {
			time.Sleep(50 * time.Millisecond)
		}
	}
}
