//go:build acceptance

package main

import (
	"database/sql"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/troupe-go/troupe/internal/testing/pgtest"
	"github.com/troupe-go/troupe/internal/testing/servertest"
)

var copyEvents = flag.Int("copy.events", 10_000_000, "events of the large source in BenchmarkCassandraCopy")

// copiedSource stores ten events of 100 bytes and one idempotency key for each entity, in 100 shards. The events of an
// entity are spread over the table, as if the entities had been used in turns.
const copiedSource = `SET search_path = %[1]s;
	INSERT INTO shards (cluster, type, shard, term, n, deleted) SELECT 'c', 't', i::text, 1, 1, 0 FROM generate_series(0, 99) i;
	INSERT INTO journal_events (cluster, type, entity, seq, shard, position, checksum, name, data)
		SELECT 'c', 't', md5((i %% %[2]d)::text), i / %[2]d + 1, i %% 100 + 1, i / 100 + 1, i, 'event', convert_to(lpad(md5(i::text), 100), 'UTF8')
		FROM generate_series(0, 10 * %[2]d - 1) i;
	INSERT INTO journal_results (cluster, type, entity, key, expires, data)
		SELECT 'c', 't', md5(i::text), 'key:' || i, now() + interval '1 day', convert_to(md5(i::text), 'UTF8') FROM generate_series(0, %[2]d - 1) i;
	ANALYZE journal_events, journal_results`

// BenchmarkCassandraCopy compares a source with one of a tenth of its size. A first copy warms the server up.
func BenchmarkCassandraCopy(b *testing.B) {
	troupe := filepath.Join(b.TempDir(), "troupe")
	noError(b, exec.CommandContext(b.Context(), "go", "build", "-o", troupe, ".").Run())
	source, server := pgtest.New(b).URL(), servertest.CassandraOptions{Production: true}.Start(b)
	db, err := sql.Open("pgx", source)
	noError(b, err)
	defer db.Close()
	var took [3]time.Duration
	var megabytes int64
	for i, events := range []int{*copyEvents / 20, *copyEvents / 10, *copyEvents} {
		name := fmt.Sprint("copy", i)
		mustRun(b, "migrate", source, "--schema", name)
		_, err := db.ExecContext(b.Context(), fmt.Sprintf(copiedSource, name, events/1000*100))
		noError(b, err)
		cmd := exec.CommandContext(b.Context(), troupe, "copy", source, "cassandra://"+server.Address+"/"+name+"?replication=1", "--schema", name)
		began, serverBefore := time.Now(), cpuTimeOf(b, server.PID())
		out, err := cmd.CombinedOutput()
		if err != nil {
			b.Fatalf("%v\n%s", err, out[max(0, len(out)-2000):])
		}
		took[i], megabytes = time.Since(began), cmd.ProcessState.SysUsage().(*syscall.Rusage).Maxrss>>10
		commandCPU := cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()
		serverCPU := cpuTimeOf(b, server.PID()) - serverBefore
		fmt.Printf("%d events: %v and %d MiB; CPU time for each: %v in the command, %v in Cassandra\n",
			events, took[i].Round(time.Second), megabytes, commandCPU/time.Duration(events), serverCPU/time.Duration(events))
	}
	ratio := took[2].Seconds() / took[1].Seconds()
	b.ReportMetric(ratio, "times-as-long")
	b.ReportMetric(float64(megabytes), "MiB")
	if ratio > 12 || megabytes<<20 >= 512e6 {
		b.Errorf("ten times the events take %.1f times as long, and %d MiB; want at most 12, and under 512 MB", ratio, megabytes)
	}
}

// cpuTimeOf returns the user and system time of a running process.
func cpuTimeOf(b *testing.B, pid int) (total time.Duration) {
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	noError(b, err)
	for _, field := range strings.Fields(string(stat))[13:15] {
		ticks, err := strconv.Atoi(field)
		noError(b, err)
		total += time.Duration(ticks) * 10 * time.Millisecond
	}
	return total
}
