//go:build acceptance

package cassandra_test

import (
	"context"
	"flag"
	"fmt"
	"log/slog"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/testing/servertest"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/workflow"
)

var (
	ageMessages = flag.Int("age-messages", 500_000, "messages that BenchmarkAgeing handles")
	ageRuns     = flag.Int("age-runs", 20_000, "runs that BenchmarkAgeing lets expire")
)

// An agedKeyspace is one cluster's use of a keyspace. The store handles messages of type t directly, and a node
// runs the workflows.
type agedKeyspace struct {
	*fixture
	keyspace
	commands int64
}

func newAgedKeyspace(b *testing.B, server *servertest.Cassandra, name string) *agedKeyspace {
	k := keyspace("cassandra://" + server.Address + "/" + name + "?replication=3")
	a := &agedKeyspace{fixture: newFixture(b, k.open(b)), keyspace: k}
	for i := range 40 { // these stay pending, in the first repaired files
		a.send(text(fmt.Sprint("stuck", i), "m"))
	}
	return a
}

// BenchmarkAgeing fails if an operation takes more than twice as long after the ageing as before. It also compares
// with a new keyspace, in alternating calls, which shows what the JVM's warming up and other load contribute.
func BenchmarkAgeing(b *testing.B) {
	const rounds = 4
	servers := servertest.CassandraOptions{Production: true, Nodetool: true}.StartCluster(b, 3)
	aged, control := newAgedKeyspace(b, servers[0], "test"), newAgedKeyspace(b, servers[0], "control")
	for range 5 { // lets the servers compile their code
		timeOperations(control)
	}
	start := timeOperations(aged)[0]
	for round := range rounds {
		began := time.Now()
		for _, s := range servers {
			s.Nodetool(b, "flush", "test")
		}
		servers[round%3].Nodetool(b, "repair", "test")
		aged.passMessages(*ageMessages / rounds)
		aged.expireRuns(round, *ageRuns/rounds)
		if round%2 == 0 {
			for _, s := range servers {
				s.Nodetool(b, "compact", "test")
			}
		}
		fmt.Printf("round %d took %v; then scan, send, command: %v\n", round+1, time.Since(began).Round(time.Second), timeOperations(aged)[0])
	}
	aged.equal("pending at the end", aged.pending(), 40)
	end := timeOperations(aged, control)
	for i, name := range []string{"scan", "send", "command"} {
		fmt.Printf("%s: start %v, end %v, control %v\n", name, start[i], end[0][i], end[1][i])
		b.ReportMetric(float64(end[0][i])/float64(start[i]), name+"-end/start")
		b.ReportMetric(float64(end[0][i])/float64(end[1][i]), name+"-end/control")
		if end[0][i] > 2*min(start[i], end[1][i]) {
			b.Errorf("a %s takes more than twice as long as in a new keyspace", name)
		}
	}
}

// timeOperations returns the median times of a scan, a send and a command in each keyspace.
func timeOperations(all ...*agedKeyspace) (medians [][3]time.Duration) {
	const samples = 201
	times := make([][3][]time.Duration, len(all))
	for range samples {
		for i, a := range all {
			timed := func(operation int, f func()) {
				began := time.Now()
				f()
				times[i][operation] = append(times[i][operation], time.Since(began))
			}
			timed(0, func() { a.retry(a.scanDue) })
			timed(1, func() { a.send(text("0", "m")) })
			w := write(a.owner, "0", a.commands, 1)
			w.Mail.Acks = acks(a.receive("0"))
			timed(2, func() { a.commit(w) })
			a.commands++
		}
	}
	medians = make([][3]time.Duration, len(all))
	for i := range all {
		for operation, list := range times[i] {
			medians[i][operation] = slices.Sorted(slices.Values(list))[samples/2].Round(10 * time.Microsecond)
		}
	}
	return medians
}

// passMessages also uses the entity whose operations are timed.
func (a *agedKeyspace) passMessages(n int) {
	const entities, page = 4, 250
	var all sync.WaitGroup
	for i := range entities {
		all.Go(func() {
			id := fmt.Sprint(i)
			for range n / entities / page {
				a.send(slices.Repeat([]driver.Message{text(id, "m")}, page)...)
				w := a.mail(id, driver.Mail{Acks: acks(a.receive(id))})
				if i == 0 {
					w.After = a.commands
				}
				a.commit(w)
			}
		})
	}
	all.Wait()
}

// expireRuns returns once the runs have ended, and their retention too.
func (a *agedKeyspace) expireRuns(round, n int) {
	ctx := a.Context()
	node := must(troupe.Start(ctx, besideOthers(troupe.Config{Name: a.ring.Cluster, Store: a.db, NoFastFailover: true, Log: slog.New(slog.DiscardHandler)})))
	defer node.Kill()
	runs := must(workflow.New("brief", func(_ workflow.Ctx, n int) (int, error) { return n, nil }, workflow.Retention(5*time.Second)).Join(node))
	var next atomic.Int64
	var all sync.WaitGroup
	for range 16 {
		all.Go(func() {
			for i := next.Add(1); i <= int64(n); i = next.Add(1) {
				eventually(a, "a run's start", nil, func() any {
					ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
					defer cancel()
					return runs.Start(ctx, fmt.Sprint(round, "-", i), 0)
				})
			}
		})
	}
	all.Wait()
	for left := math.MaxInt; left > 40; { // each wait needs progress
		before := left
		eventually(a, "fewer messages and markers", true, func() any {
			time.Sleep(time.Second)
			left = a.pending().(int)
			return left < before
		})
	}
	must(0, node.Leave(ctx))
}

// BenchmarkBusyRecipient compares an entity's own commits with and without two processes that keep sending to it.
func BenchmarkBusyRecipient(b *testing.B) {
	k := keyspace("cassandra://" + servertest.CassandraOptions{Production: true}.Start(b).Address + "/test?replication=1")
	f, senders := newFixture(b, k.open(b)), []driver.Inbox{k.open(b), k.open(b)}
	var commits [2]float64
	for round := range 22 {
		id, end := fmt.Sprint(round), time.Now().Add(3*time.Second)
		var all sync.WaitGroup
		for _, db := range senders[:round%2*2] {
			all.Go(func() {
				for time.Now().Before(end) {
					sent := f.sends(text(id, "m"))
					f.retry(func(ctx context.Context) error { return db.Enqueue(ctx, sent) })
				}
			})
		}
		n := int64(0)
		for ; time.Now().Before(end); n++ {
			f.commit(f.state(id, n))
		}
		all.Wait()
		if round >= 10 { // the servers have compiled their code
			commits[round%2] += float64(n) / 18
		}
	}
	b.ReportMetric(commits[0], "alone/s")
	b.ReportMetric(commits[1], "beside-senders/s")
}
