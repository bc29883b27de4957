//go:build linux

package main

import (
	"fmt"
	"net/url"
	"os"
	"runtime"
	"slices"
	"syscall"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/troupe-go/troupe/bench/internal/arrivals"
)

// A database belongs to one side of one work.
type database struct {
	name, url string
	admin     *pgx.Conn // to another database, so that its queries are not counted
}

func createDatabase(serverURL, name string) database {
	admin := must(pgx.Connect(bg, serverURL))
	must(admin.Exec(bg, `CREATE DATABASE `+pgx.Identifier{name}.Sanitize()))
	u := must(url.Parse(serverURL))
	u.Path = "/" + name
	return database{name, u.String(), admin}
}

func (d database) close() { check(d.admin.Close(bg)) }

// vacuum does the maintenance that the warm-up has made due, so that it falls into no measurement.
func (d database) vacuum() {
	conn := must(pgx.Connect(bg, d.url))
	must(conn.Exec(bg, `VACUUM ANALYZE`))
	check(conn.Close(bg))
}

// roundTrip returns the median time of an empty request, in milliseconds.
func roundTrip(databaseURL string) float64 {
	conn := must(pgx.Connect(bg, databaseURL))
	took := make([]time.Duration, 51)
	for i := range took {
		began := time.Now()
		check(conn.Ping(bg))
		took[i] = time.Since(began)
	}
	check(conn.Close(bg))
	slices.Sort(took)
	return arrivals.Quantile(took, 0.5)
}

// A usage has CPU times in microseconds, and WAL in bytes. Only commits that write are counted.
type usage struct{ own, postgres, commits, wal, allocations float64 }

// A reading has the totals so far. The server's CPU time is kept by process, because connections come and go.
type reading struct {
	usage
	backends map[int]float64
}

func (d database) read() reading {
	r := reading{backends: map[int]float64{}}
	var own syscall.Rusage
	check(syscall.Getrusage(syscall.RUSAGE_SELF, &own))
	r.own = float64(own.Utime.Nano()+own.Stime.Nano()) / 1000
	var memory runtime.MemStats
	runtime.ReadMemStats(&memory)
	r.allocations = float64(memory.Mallocs)
	check(d.admin.QueryRow(bg, `SELECT txid_snapshot_xmax(txid_current_snapshot()), pg_current_wal_insert_lsn() - '0/0'`).Scan(&r.commits, &r.wal))
	rows := must(d.admin.Query(bg, `SELECT pid FROM pg_stat_activity WHERE datname = $1 AND backend_type = 'client backend'`, d.name))
	for _, pid := range must(pgx.CollectRows(rows, pgx.RowTo[int])) {
		// The ticks of /proc/PID/stat are too coarse for a connection that is nearly idle.
		text, err := os.ReadFile(fmt.Sprintf("/proc/%d/schedstat", pid))
		if err != nil {
			continue // the connection has ended
		}
		var nanoseconds float64
		must(fmt.Sscan(string(text), &nanoseconds))
		r.backends[pid] = nanoseconds / 1000
	}
	return r
}

// since returns the mean usage of the operations between two readings.
func (r reading) since(before reading, operations int) usage {
	n := float64(operations)
	var postgres float64
	for pid, total := range r.backends {
		postgres += total - before.backends[pid]
	}
	return usage{(r.own - before.own) / n, postgres / n, (r.commits - before.commits) / n, (r.wal - before.wal) / n, (r.allocations - before.allocations) / n}
}

func (d database) resetStatements() {
	must(d.admin.Exec(bg, `CREATE EXTENSION IF NOT EXISTS pg_stat_statements; SELECT pg_stat_statements_reset()`))
}

// printStatements lists the frequent statements on the standard error, with their costs for one operation.
func (d database) printStatements(operations int) {
	rows := must(d.admin.Query(bg, `
		SELECT format('%s: %s calls, %s µs, %s buffers: %s', $1::text, round(calls / $2::numeric, 2), round(total_exec_time::numeric * 1000 / $2),
			round(shared_blks_hit / $2), left(regexp_replace(query, '\s+', ' ', 'g'), 160))
		FROM pg_stat_statements
		WHERE dbid = (SELECT oid FROM pg_database WHERE datname = $1) AND calls > $2 / 30
		ORDER BY total_exec_time DESC`, d.name, operations))
	for _, line := range must(pgx.CollectRows(rows, pgx.RowTo[string])) {
		fmt.Fprintln(os.Stderr, line)
	}
}
