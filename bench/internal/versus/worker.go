package versus

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"runtime/pprof"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/bench/internal/pgmeter"
	"github.com/troupe-go/troupe/bench/internal/service"
	"github.com/troupe-go/troupe/manage/prometheus"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/store/postgres"
)

// counted counts the requests that transactions cause.
type counted struct {
	*postgres.Store
	mu sync.Mutex
	n  Counts
}

func (c *counted) note(more Counts) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.n.add(more, 1)
	c.n["requests"]++
}

func (c *counted) CommitAll(ctx context.Context, b driver.Batch) error {
	err, n := c.Store.CommitAll(ctx, b), Counts{"commits": 1}
	for i := range b.Writes {
		n["results"] += float64(len(b.Writes[i].Results))
		if b.Writes[i].Snapshot != nil {
			n["states"]++
		}
	}
	if err != nil {
		n["failed commits"] = 1
	}
	c.note(n)
	return err
}

func (c *counted) Load(ctx context.Context, r driver.TypeID, q []driver.Query) ([]driver.History, error) {
	c.note(Counts{"loads": 1})
	return c.Store.Load(ctx, r, q)
}

func (c *counted) Results(ctx context.Context, r driver.TypeID, ids []driver.ResultQuery) ([]driver.Result, error) {
	c.note(Counts{"key reads": 1})
	return c.Store.Results(ctx, r, ids)
}

func (c *counted) IndexRows(ctx context.Context, r driver.TypeID, q driver.IndexRange) ([]driver.IndexRow, error) {
	c.note(Counts{"finds": 1})
	return c.Store.IndexRows(ctx, r, q)
}

// A command has a worker fill its database, check it, or run terminals.
type command struct {
	Fill          bool
	Check         *Tally
	Remainder, Of int
	For           time.Duration
	Profile       string
}

// A worker is a process with a share of the terminals: a node, or a client of the SQL tables.
type worker struct {
	system System
	node   *troupe.Node // nil for SQL
	db     *counted
}

// serve runs the commands on the standard input, until that ends.
func (w Workload) serve(side string, nodes int) {
	service.TuneCollector()
	own := w.newWorker(side, nodes)
	in, out := json.NewDecoder(os.Stdin), json.NewEncoder(os.Stdout)
	for in.More() {
		var c command
		exitOn(in.Decode(&c))
		t, err := own.run(c)
		if err != nil {
			t.Error = err.Error()
		}
		exitOn(out.Encode(t))
	}
}

func (w Workload) newWorker(side string, nodes int) worker {
	ctx, db := context.Background(), &counted{n: Counts{}}
	if slices.Contains(w.SQLSides, side) {
		config := must(pgxpool.ParseConfig(*serverURL))
		config.MaxConns = 16
		return worker{w.OnSQL(must(pgxpool.NewWithConfig(ctx, config)), side), nil, db}
	}
	db.Store = must(postgres.Open(ctx, postgres.Config{URL: *serverURL}))
	log := slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelError}))
	n := must(troupe.Start(ctx, troupe.Config{Store: db, Listen: fmt.Sprint("127.0.0.1:", *port), MinMembers: nodes, Log: log}))
	s := must(w.OnTroupe(n, side))
	exitOn(n.WhenUp(ctx))
	return worker{s, n, db}
}

// run returns the worker's counters for the zero command.
func (w worker) run(c command) (Tally, error) {
	switch {
	case c.Fill:
		return Tally{}, w.system.Fill()
	case c.Check != nil:
		return Tally{}, w.system.Check(*c.Check)
	case c.For > 0:
		if c.Profile != "" {
			file := must(os.CreateTemp(filepath.Split(c.Profile)))
			defer file.Close()
			writeAllocations(file.Name() + ".before")
			defer writeAllocations(file.Name() + ".after")
			exitOn(pprof.StartCPUProfile(file))
			defer pprof.StopCPUProfile()
		}
		return work(w.system, c.Remainder, c.Of, c.For), nil
	}
	return Tally{Counts: w.counters()}, nil
}

// writeAllocations writes a profile of all allocations so far. The option -base of pprof subtracts an earlier one.
func writeAllocations(path string) {
	file := must(os.Create(path))
	defer file.Close()
	runtime.GC() // the profile ends at the last collection
	exitOn(pprof.Lookup("allocs").WriteTo(file, 0))
}

func (w worker) counters() Counts {
	var memory runtime.MemStats
	runtime.ReadMemStats(&memory)
	c := w.system.Counters()
	if w.node != nil {
		c.add(lockCounters(w.node), 1)
	}
	c["go"], c["allocated"] = float64(pgmeter.CPU(os.Getpid()).Microseconds()), float64(memory.TotalAlloc)
	c["allocations"] = float64(memory.Mallocs)
	w.db.mu.Lock()
	defer w.db.mu.Unlock()
	c.add(w.db.n, 1)
	return c
}

var metric = regexp.MustCompile(`(?m)^troupe_transaction_(executions|refusals|yields|lock_wait)_(?:total|seconds_sum)\{type="(\w+)"\} (\S+)$`)

func lockCounters(node *troupe.Node) Counts {
	c, page := Counts{}, httptest.NewRecorder()
	prometheus.Handler(node).ServeHTTP(page, httptest.NewRequest("GET", "/metrics", nil))
	for _, m := range metric.FindAllStringSubmatch(page.Body.String(), -1) {
		n, _ := strconv.ParseFloat(m[3], 64)
		c[m[1]] += n
		if m[1] == "lock_wait" {
			c["lock_wait "+m[2]] += n
		}
	}
	return c
}
