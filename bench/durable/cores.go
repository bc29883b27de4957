package main

import (
	"context"
	"crypto/rand"
	"fmt"
	mathrand "math/rand/v2"
	"runtime/metrics"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/troupe-go/troupe/bench/work"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/store/postgres"
	"github.com/troupe-go/troupe/workflow"
)

var (
	orders     = entity.InMemory[int]("orders")
	countOrder = entity.Method(orders, "count", func(n *int, _ entity.Ctx, _ work.Order) (int, error) {
		*n++
		return *n, nil
	})
	counting = workflow.New("counting", func(w workflow.Ctx, steps int) (sum int, err error) {
		for i := 0; i < steps && err == nil; i++ {
			sum, err = workflow.Step(w, strconv.Itoa(i), func(context.Context) (int, error) { return sum + 1, nil })
		}
		return sum, err
	})
)

// ofCores returns the measurements that stand in for a machine with many cores; see bench/README.md.
func ofCores(db *postgres.Store, pg func() *system) []measurement {
	local := sync.OnceValue(func() func(int) { return pg().localCall() })
	run := sync.OnceValue(func() func(int) { return pg().run() })
	command := func(s *system) func(int) {
		return func(i int) { must(emit(keyed(), s.client, strconv.Itoa(i), 1)) }
	}
	slow := sync.OnceValue(func() *system { return newNamedSystem("slow", slowStore{db}) })
	return []measurement{
		{"local calls", func() float64 { return rate(64, local()) }},
		{"runs, 64 callers", func() float64 { return rate(64, run()) }},
		{"runs, one caller", func() float64 { return rate(1, run()) }},
		{"lock wait of a local call, ns", func() float64 { return lockWait(64, local()) }},
		{"lock wait of a keyed command, ns", func() float64 { return lockWait(1000, command(pg())) }},
		{"lock wait of a run, ns", func() float64 { return lockWait(64, run()) }},
		{"keyed commands, 1 ms for each write", func() float64 { return rate(1000, command(slow())) }},
	}
}

// localCall returns a call to one of many in-memory entities.
func (s *system) localCall() func(int) {
	client, order := must(orders.Join(s.node, entity.Sharding{Idle: -1})), work.NewOrder()
	ids := make([]string, work.IDs)
	for i := range ids {
		ids[i] = strconv.Itoa(i)
	}
	warm(len(ids), func(i int) { must(countOrder(context.Background(), client, ids[i], order)) })
	return func(int) { must(countOrder(context.Background(), client, ids[mathrand.N(len(ids))], order)) }
}

// run returns a function that starts a run of three steps, and waits for its result.
func (s *system) run() func(int) {
	const steps = 3
	ctx, runs := context.Background(), must(counting.Join(s.node))
	run := func(int) {
		id := rand.Text()
		check(runs.Start(ctx, id, steps))
		if got := must(runs.Result(ctx, id)); got != steps {
			panic(fmt.Sprint("a run has returned ", got))
		}
	}
	warm(128, run) // allocates the shards
	return run
}

// lockWait returns the nanoseconds that all goroutines have waited for locks, the Go runtime's included, for each call.
func lockWait(callers int, call func(caller int)) float64 {
	waited := func() float64 {
		sample := []metrics.Sample{{Name: "/sync/mutex/wait/total:seconds"}}
		metrics.Read(sample)
		return sample[0].Value.Float64() * 1e9
	}
	warm(callers, call)
	var calls atomic.Int64
	before := waited()
	rate(callers, func(i int) {
		call(i)
		calls.Add(1)
	})
	return (waited() - before) / float64(calls.Load())
}

// A slowStore stands for a server with an idle core for each connection.
type slowStore struct{ *postgres.Store }

func (s slowStore) Commit(ctx context.Context, b driver.Batch) error {
	time.Sleep(time.Duration(len(b.Writes)) * time.Millisecond)
	return s.Store.Commit(ctx, b)
}
