package main

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"runtime"
	"runtime/pprof"
	"sync"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/bench/internal/pgmeter"
	"github.com/troupe-go/troupe/bench/internal/service"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/postgres"
)

// counted counts the requests that transactions cause.
type counted struct {
	*postgres.Store
	mu sync.Mutex
	n  counts
}

func (c *counted) note(more counts) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.n.add(more, 1)
	c.n["requests"]++
}

func (c *counted) CommitAll(ctx context.Context, b store.Batch) error {
	err, n := c.Store.CommitAll(ctx, b), counts{"commits": 1}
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

func (c *counted) Load(ctx context.Context, r store.Ring, q []store.Query) ([]store.History, error) {
	c.note(counts{"loads": 1})
	return c.Store.Load(ctx, r, q)
}

func (c *counted) Results(ctx context.Context, r store.Ring, ids []store.CommandID) ([]store.Result, error) {
	c.note(counts{"key reads": 1})
	return c.Store.Results(ctx, r, ids)
}

func (c *counted) IndexRows(ctx context.Context, r store.Ring, q store.IndexRange) ([]store.IndexRow, error) {
	c.note(counts{"finds": 1})
	return c.Store.IndexRows(ctx, r, q)
}

// A command has a worker fill its database, check it, or run terminals.
type command struct {
	Fill          bool
	Check         counts
	Remainder, Of int
	For           time.Duration
	Profile       string
}

// A worker is a process with a share of the terminals: a node, or a client of the SQL tables.
type worker struct {
	system system
	db     *counted
}

// serve runs the commands on the standard input, until that ends.
func serve(side string, nodes int) {
	service.TuneCollector()
	w := newWorker(side, nodes)
	in, out := json.NewDecoder(os.Stdin), json.NewEncoder(os.Stdout)
	for in.More() {
		var c command
		exitOn(in.Decode(&c))
		t, err := w.run(c)
		if err != nil {
			t.Error = err.Error()
		}
		exitOn(out.Encode(t))
	}
}

func newWorker(side string, nodes int) worker {
	ctx, db := context.Background(), &counted{n: counts{}}
	if isSQL(side) {
		config := must(pgxpool.ParseConfig(*serverURL))
		config.MaxConns = 16
		return worker{&onSQL{pool: must(pgxpool.NewWithConfig(ctx, config)), batched: side == "batched"}, db}
	}
	db.Store = must(postgres.Open(ctx, postgres.Config{URL: *serverURL}))
	log := slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelError}))
	n := must(troupe.Start(ctx, troupe.Config{Store: db, Listen: fmt.Sprint("127.0.0.1:", *port), MinMembers: nodes, Log: log}))
	s := must(join(n, styleOf(side)))
	exitOn(n.WhenUp(ctx))
	return worker{s, db}
}

// run returns the worker's counters for the zero command.
func (w worker) run(c command) (tally, error) {
	switch {
	case c.Fill:
		return tally{}, w.system.fill(initial())
	case c.Check != nil:
		all, err := w.system.dump()
		if err != nil {
			return tally{}, err
		}
		return tally{}, check(all, c.Check)
	case c.For > 0:
		if c.Profile != "" {
			file := must(os.CreateTemp(filepath.Split(c.Profile)))
			defer file.Close()
			exitOn(pprof.StartCPUProfile(file))
			defer pprof.StopCPUProfile()
		}
		return work(w.system, c.Remainder, c.Of, c.For), nil
	}
	return tally{Counts: w.counters()}, nil
}

func (w worker) counters() counts {
	var memory runtime.MemStats
	runtime.ReadMemStats(&memory)
	c := w.system.counters()
	c["go"], c["allocated"] = float64(pgmeter.CPU(os.Getpid()).Microseconds()), float64(memory.TotalAlloc)
	w.db.mu.Lock()
	defer w.db.mu.Unlock()
	c.add(w.db.n, 1)
	return c
}
