//go:build full || acceptance

package postgres

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/troupe-go/troupe/store/driver"
)

// cpuTime returns the nanoseconds for which a process has run.
func cpuTime(b *testing.B, pid int) (total float64) {
	threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/schedstat", pid))
	if len(threads) == 0 {
		b.Skip("needs Linux")
	}
	for _, name := range threads {
		text, err := os.ReadFile(name)
		must(b, err)
		var ns float64
		must(b, errOf(fmt.Sscan(string(text), &ns)))
		total += ns
	}
	return total
}

// BenchmarkCommitCPU reports the CPU time of a commit, in this process and in the server's.
func BenchmarkCommitCPU(b *testing.B) {
	for _, kind := range []string{"event", "keyed", "state", "message", "unique", "transaction"} {
		for _, size := range []int{1, 32} {
			b.Run(fmt.Sprint(kind, "/", size), func(b *testing.B) { benchmarkCommit(b, kind, size) })
		}
	}
}

func benchmarkCommit(b *testing.B, kind string, size int) {
	s, ctx := connect(b, fresh(b)), b.Context()
	defer s.Close()
	for shard := range 10 {
		must(b, s.Claim(ctx, tenureOf(fmt.Sprint(shard))))
	}
	commit, seq := s.Commit, int64(0)
	if kind == "transaction" {
		commit = s.CommitAll
	}
	next := func() {
		seq++
		batch := driver.Batch{Writer: "w", Number: seq, Previous: seq - 1, Timeout: time.Second}
		for i := range size {
			batch.Writes = append(batch.Writes, sampleWrite(kind, fmt.Sprint("account-", i), seq))
		}
		must(b, commit(ctx, batch))
	}
	for range 20 {
		next()
	}
	var q script
	var backend int
	q.add(`SELECT pg_backend_pid()`).into(&backend)
	must(b, s.data.run(ctx, &q))
	client, server := cpuTime(b, os.Getpid()), cpuTime(b, backend)
	b.ReportAllocs()
	for b.Loop() {
		next()
	}
	b.ReportMetric((cpuTime(b, os.Getpid())-client)/float64(b.N), "client-ns/op")
	b.ReportMetric((cpuTime(b, backend)-server)/float64(b.N), "server-ns/op")
}

func sampleWrite(kind, entity string, seq int64) driver.Write {
	data, key := make([]byte, 100), fmt.Sprint(entity, "/", seq)
	event, state := eventOf(entity, seq), stateOf(entity, seq)
	event.Events[0].Data, state.Snapshot.Data = data, data
	switch kind {
	case "event":
		return event
	case "keyed":
		event.Results = []driver.Result{{Key: key, Data: data[:8], TTL: time.Hour}}
		return event
	case "message":
		event.Mail.Outbox = []driver.Message{{Type: "other", Entity: entity, Key: key, Data: data}}
		return event
	case "unique":
		state.Entries = stateOf(entity, seq, key).Entries
	case "transaction":
		state.Transaction, state.Results = key, markerOf(key)
	}
	return state
}
