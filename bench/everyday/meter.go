package main

import (
	"context"
	"net/url"
	"os"
	"runtime/pprof"
	"slices"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/troupe-go/troupe/bench/internal/pgmeter"
)

// A server is the PostgreSQL server that all sides use in turn.
type server struct {
	admin      *pgx.Conn
	postmaster int
}

// create returns the URL of a new database.
func (s server) create(ctx context.Context, name string) string {
	must(s.admin.Exec(ctx, `CREATE DATABASE `+pgx.Identifier{name}.Sanitize()))
	u := must(url.Parse(*serverURL))
	u.Path = "/" + name
	return u.String()
}

// settle does the maintenance that creating the accounts has made due, so that it falls into no measurement.
func settle(ctx context.Context, database string) {
	conn := must(pgx.Connect(ctx, database))
	must(conn.Exec(ctx, `VACUUM ANALYZE`))
	check(conn.Close(ctx))
}

// A usage has the CPU time of all the server's processes, that of this process, and the bytes of WAL so far.
type usage struct {
	server, own time.Duration
	wal         float64
}

func (s server) usage(ctx context.Context) usage {
	u := usage{server: pgmeter.CPU(s.postmaster), own: pgmeter.CPU(os.Getpid())}
	check(s.admin.QueryRow(ctx, `SELECT pg_current_wal_insert_lsn() - '0/0'`).Scan(&u.wal))
	return u
}

func startProfile(name string) (stop func()) {
	if *profile == "" {
		return func() {}
	}
	file := must(os.Create(*profile + name))
	check(pprof.StartCPUProfile(file))
	return func() {
		pprof.StopCPUProfile()
		check(file.Close())
	}
}

// samples collects durations from several goroutines.
type samples struct {
	mu  sync.Mutex
	all []time.Duration
}

func (s *samples) add(d time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.all = append(s.all, d)
}

// take removes the samples, and returns them in ascending order.
func (s *samples) take() (sorted []time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	sorted, s.all = s.all, nil
	slices.Sort(sorted)
	return sorted
}

func milliseconds(d time.Duration) float64 { return d.Seconds() * 1000 }
