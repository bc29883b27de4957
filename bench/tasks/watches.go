package main

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/projection"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/store/postgres"
)

const (
	hostRole    = "host"
	watchers    = 1000
	updates     = 100
	idleWatched = 100_000
)

type document struct {
	Changed int64
	Lines   []string
}

var (
	clocks = entity.EventSourced("clock", func(at *int64, e any) { *at = e.(int64) }, entity.Event[int64]("set"))
	set    = entity.Method(clocks, "set", func(_ *int64, c entity.Ctx, _ entity.None) (entity.None, error) {
		c.Emit(time.Now().UnixNano())
		return entity.None{}, nil
	})
	lastSet = entity.View(clocks, "last", func(at *int64, _ entity.None) (int64, error) { return *at, nil })

	documents = entity.Stored[document]("document")
	fill      = entity.Method(documents, "fill", func(d *document, _ entity.Ctx, bytes int) (entity.None, error) {
		for range bytes / 20 {
			d.Lines = append(d.Lines, strings.Repeat("x", 19))
		}
		return entity.None{}, nil
	})
	viewLines = entity.View(documents, "view", func(d *document, _ entity.None) (int, error) { return len(d.Lines), nil })
	readLines = entity.Method(documents, "read", func(d *document, _ entity.Ctx, _ entity.None) (int, error) { return len(d.Lines), nil })
)

func joinClocks(node *troupe.Node) *entity.Client[int64] {
	return must(clocks.Join(node, entity.Sharding{Role: hostRole}))
}

// startReader runs [read] in another process, and returns once it is watching. The process prints
// its result after stop.
func startReader(ctx context.Context, measurement string, host *troupe.Node) (stop func()) {
	cmd := exec.CommandContext(ctx, must(os.Executable()), "-url", *url, "-schema", *schema, "-reader", measurement, host.ID().Address.String())
	cmd.Stderr = os.Stderr
	in, out := must(cmd.StdinPipe()), bufio.NewReader(must(cmd.StdoutPipe()))
	check(cmd.Start())
	must(out.ReadString('\n'))
	return func() {
		check(in.Close())
		must(io.Copy(os.Stdout, out))
		check(cmd.Wait())
	}
}

// read watches from a node that hosts nothing, until its standard input ends.
func read(ctx context.Context, measurement, host string) {
	node, _ := start(ctx, measurement, open(ctx), host)
	client := joinClocks(node)
	var ready sync.WaitGroup
	var mu sync.Mutex
	var delays []time.Duration
	saw := func(seq, at int64) {
		if seq == 1 {
			ready.Done()
			return
		}
		mu.Lock()
		defer mu.Unlock()
		delays = append(delays, time.Since(time.Unix(0, at)))
	}
	watch := func(id string) {
		for u, err := range lastSet.Watch(ctx, client, id, entity.None{}, 0) {
			saw(must(u, err).Seq, u.Value)
		}
	}
	follow := func(id string) {
		for e, err := range projection.Follow(ctx, client, id, 0) {
			saw(must(e, err).Seq, e.Value.(int64))
		}
	}
	for i := range map[string]int{"Watch": watchers, "Follow": watchers, "idle": idleWatched}[measurement] {
		switch ready.Add(1); measurement {
		case "Watch":
			go watch("0")
		case "Follow":
			go follow("0")
		default:
			go watch(fmt.Sprint(i))
		}
	}
	ready.Wait()
	fmt.Println("ready")
	must(io.Copy(io.Discard, os.Stdin))
	mu.Lock()
	defer mu.Unlock()
	if len(delays) > 0 {
		fmt.Printf("from Emit to %d readers of %s on another node: p50 %v, p99 %v (%d updates)\n",
			watchers, measurement, percentile(delays, 50), percentile(delays, 99), len(delays))
	}
}

func fanOut(ctx context.Context) {
	for _, measurement := range []string{"Watch", "Follow"} {
		node, stop := start(ctx, measurement, open(ctx))
		client := joinClocks(node)
		must(set(ctx, client, "0", entity.None{}))
		stopReader := startReader(ctx, measurement, node)
		for range updates {
			must(set(ctx, client, "0", entity.None{}))
			time.Sleep(50 * time.Millisecond)
		}
		stopReader()
		stop()
	}
}

// countingStore counts the requests that read or write entities.
type countingStore struct {
	*postgres.Store
	requests atomic.Int64
}

func (s *countingStore) Load(ctx context.Context, r driver.TypeID, queries []driver.Query) ([]driver.History, error) {
	s.requests.Add(1)
	return s.Store.Load(ctx, r, queries)
}

func (s *countingStore) Commit(ctx context.Context, b driver.Batch) error {
	s.requests.Add(1)
	return s.Store.Commit(ctx, b)
}

func liveMemory() float64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.GC()
	runtime.ReadMemStats(&m)
	return float64(m.HeapAlloc + m.StackInuse)
}

// idleWatches gives each watch an entity of its own, and waits longer than entities may be idle.
func idleWatches(ctx context.Context) {
	const wait = 130 * time.Second
	db := &countingStore{Store: open(ctx)}
	node, stop := start(ctx, "idle", db)
	defer stop()
	client := joinClocks(node)
	each(idleWatched, 1000, func(id string) { must(set(ctx, client, id, entity.None{})) })
	before := liveMemory()
	defer startReader(ctx, "idle", node)()
	db.requests.Store(0)
	time.Sleep(wait)
	fmt.Printf("%d idle watches: %d loads or commits in %v; %.0f B each on the host, besides the entity\n",
		idleWatched, db.requests.Load(), wait, (liveMemory()-before)/idleWatched)
}

func views(ctx context.Context) {
	node, stop := start(ctx, "view", open(ctx))
	defer stop()
	client := must(documents.Join(node))
	must(fill(ctx, client, "small", 1000))
	must(fill(ctx, client, "large", 100_000))
	cost := func(call func(context.Context, entity.Target[document], string, entity.None) (int, error), id string) (microseconds float64) {
		var rounds []float64
		for range 5 {
			began, calls := time.Now(), 0.0
			for ; time.Since(began) < 100*time.Millisecond; calls++ {
				must(call(ctx, client, id, entity.None{}))
			}
			rounds = append(rounds, time.Since(began).Seconds()*1e6/calls)
		}
		return median(rounds)
	}
	small, large := cost(viewLines, "small"), cost(viewLines, "large")
	fmt.Printf("a view of 1 kB: %.1f µs; of 100 kB: %.1f µs; ratio %.2f; a method that reads 100 kB: %.0f µs\n", small, large, large/small, cost(readLines, "large"))
}
