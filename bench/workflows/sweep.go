package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"runtime"
	"runtime/metrics"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/troupe-go/troupe/bench/internal/pgmeter"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/workflow"
)

var sweepSize = flag.Int("players", 100_000, "number of entities in a sweep")

const sweepWidth = 200

var (
	players = entity.Stored[int]("player")
	earn    = entity.Method(players, "earn", func(score *int, _ entity.Ctx, n int) (int, error) {
		*score += n
		return *score, nil
	})
	score = entity.View(players, "score", func(score *int, _ entity.None) (int, error) { return *score, nil })
)

// A pass gives each player a point, and samples the live heap.
type pass struct {
	number int // the score that each player must have afterwards
	done   atomic.Int64
	heap   [4]float64 // MiB after each quarter, as of the last collection
}

func (p *pass) visit(ctx context.Context, key, id string) {
	if got := must(earn(entity.WithKey(ctx, key), players.From(ctx), id, 1)); got != p.number {
		panic(fmt.Sprintf("%s has %d after pass %d", id, got, p.number))
	}
	done, quarter := int(p.done.Add(1)), (*sweepSize+3)/4
	if done%quarter == 0 {
		sample := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
		metrics.Read(sample)
		p.heap[done/quarter-1] = float64(sample[0].Value.Uint64()) / (1 << 20)
	}
}

// loop is the plain alternative to a sweep. Its key is as long as a sweep's.
func (p *pass) loop(ctx context.Context, source func(func(string, error) bool)) {
	ids, key := make(chan string), fmt.Sprintf("%032d", p.number)
	var workers sync.WaitGroup
	for range sweepWidth {
		workers.Go(func() {
			for id := range ids {
				p.visit(ctx, key, id)
			}
		})
	}
	for id, err := range source {
		ids <- must(id, err)
	}
	close(ids)
	workers.Wait()
}

func newPlayerIDs(yield func(string, error) bool) {
	for i := range *sweepSize {
		yield(fmt.Sprintf("%07d", i), nil)
	}
}

var bonus = workflow.New("bonus", func(w workflow.Ctx, _ entity.None) (int, error) {
	p := workflow.Get[*pass](w)
	return workflow.Sweep(w, "bonus", players.IDs(""), sweepWidth, func(ctx context.Context, id string) error {
		p.visit(ctx, workflow.ItemKey(ctx), id)
		return nil
	})
})

// sweeps compares a keyed sweep with a plain loop, in the order loop, sweep, sweep, loop.
func sweeps(ctx context.Context) {
	conn := must(pgx.Connect(ctx, *url))
	defer conn.Close(ctx)
	server := must(pgmeter.Postmaster(ctx, conn))
	node, stop := start(ctx, "sweep")
	defer stop()
	ctx = must(entity.Join(ctx, node, entity.Sharding{Limit: 5000}, players, bonus))
	(&pass{number: 1}).loop(ctx, newPlayerIDs)
	took, size := map[string]time.Duration{}, time.Duration(*sweepSize)
	for i := range 2 * *rounds {
		p, name := &pass{number: i + 2}, [...]string{"loop", "sweep", "sweep", "loop"}[i%4]
		entity.Provide(node, p)
		runtime.GC()
		began, own, database := time.Now(), pgmeter.CPU(os.Getpid()), pgmeter.CPU(server)
		if name == "loop" {
			p.loop(ctx, players.From(ctx).IDs(ctx, ""))
		} else {
			check(bonus.From(ctx).Start(ctx, fmt.Sprint(i), entity.None{}))
			must(bonus.From(ctx).Result(ctx, fmt.Sprint(i)))
		}
		elapsed := time.Since(began)
		if p.done.Load() != int64(*sweepSize) {
			panic(fmt.Sprintf("the %s has made %d calls", name, p.done.Load()))
		}
		took[name] += elapsed
		fmt.Printf("%-5s %6.0f entities/s; CPU for each %v + %v; live heap by quarter %.0f MiB\n", name, float64(*sweepSize)/elapsed.Seconds(),
			(pgmeter.CPU(os.Getpid())-own)/size, (pgmeter.CPU(server)-database)/size, p.heap)
	}
	fmt.Printf("rate of the sweep / that of the loop: %.2f\n", float64(took["loop"])/float64(took["sweep"]))
	prefix, page := timeListing(ctx, "00005", 100), timeListing(ctx, "", 1000)
	fmt.Printf("a prefix with 100 IDs %v, a page of 1,000 %v: %.2f\n", prefix, page, float64(prefix)/float64(page))
}

// timeListing returns the mean time to list a prefix, up to a page.
func timeListing(ctx context.Context, prefix string, want int) time.Duration {
	const times = 100
	began := time.Now()
	for range times {
		count := 0
		players.IDs(prefix)(ctx, "")(func(_ string, err error) bool {
			check(err)
			count++
			return count < 1000
		})
		if count != want {
			panic(fmt.Sprintf("the prefix %q has %d IDs, not %d", prefix, count, want))
		}
	}
	return time.Since(began) / times
}
