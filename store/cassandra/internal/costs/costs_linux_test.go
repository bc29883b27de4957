//go:build acceptance

// These are apart from the tests of package cassandra, whose users would otherwise download a PostgreSQL driver.
package costs

import (
	"context"
	"crypto/rand"
	"flag"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	gocql "github.com/apache/cassandra-gocql-driver/v2"
	"github.com/jackc/pgx/v5"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/testing/servertest"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/cassandra"
	"github.com/troupe-go/troupe/store/postgres"
	"github.com/troupe-go/troupe/store/postgres/postgrestest"
	"github.com/troupe-go/troupe/troupetest"
	"github.com/troupe-go/troupe/workflow"
)

var replicas = flag.Bool("replicas", false, "run the test that starts three servers")

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// A mailCount is shared by the nodes of a rig.
type mailCount struct{ unhandled atomic.Int64 }

var (
	cells  = entity.Stored[string]("cell")
	assign = entity.Method(cells, "assign", func(s *string, _ entity.Ctx, v string) (int, error) { *s = v; return 0, nil })
	absorb = entity.Method(cells, "absorb", func(s *string, c entity.Ctx, v string) (int, error) {
		*s = v
		entity.Get[*mailCount](c).unhandled.Add(-1)
		return 0, nil
	})
	forward = entity.Method(cells, "forward", func(s *string, c entity.Ctx, v string) (int, error) {
		*s = v
		return 0, absorb.SendDurable(c, cells.On(c), "to"+c.ID(), v)
	})
	logs = entity.EventSourced("log", func(n *int, _ any) { *n++ }, entity.Event[[]byte]("noted"))
	note = entity.Method(logs, "note", func(n *int, c entity.Ctx, data []byte) (int, error) {
		c.Emit(data)
		return *n, nil
	})
	threeSteps = workflow.New("steps", func(w workflow.Ctx, _ int) (n int, err error) {
		for i := 0; i < 3 && err == nil; i++ {
			n, err = workflow.Step(w, fmt.Sprint(i), func(context.Context) (int, error) { return 1, nil })
		}
		return n, err
	})
)

type clients struct {
	*mailCount
	cells *entity.Client[string]
	logs  *entity.Client[int]
	runs  *workflow.Runs[int, int]
}

type operation struct {
	name         string
	transactions float64 // at most, on Cassandra
	run          func(ctx context.Context, c clients, id, unique string)
}

var operations = []operation{
	{"Keyed command, stored state", 1, func(ctx context.Context, c clients, id, unique string) {
		must(assign(entity.WithKey(ctx, unique[:26]), c.cells, id, unique))
	}},
	{"Keyed command, one event", 2, func(ctx context.Context, c clients, id, unique string) {
		must(note(entity.WithKey(ctx, unique[:26]), c.logs, id, []byte(unique)))
	}},
	{"Durable message, sent and handled", 2, func(ctx context.Context, c clients, id, unique string) {
		c.unhandled.Add(1)
		must(0, absorb.SendDurable(ctx, c.cells, id, unique))
	}},
	{"Command with a message, handled", 3, func(ctx context.Context, c clients, id, unique string) {
		c.unhandled.Add(1)
		must(forward(ctx, c.cells, id, unique))
	}},
	{"Run of three steps", 5, func(ctx context.Context, c clients, _, unique string) {
		must(0, c.runs.Start(ctx, unique[:26], 0))
		must(c.runs.Result(ctx, unique[:26]))
	}},
}

// A rig runs operations on a cluster.
type rig []clients

func newRig(t testing.TB, nodes int, open func() store.Store) (r rig) {
	name, mail, sharding := rand.Text(), new(mailCount), entity.Sharding{Shards: 100}
	cluster := troupetest.New(t, nodes, func(n *troupe.Node) (clients, error) {
		entity.Provide(n, mail)
		return clients{mail, must(cells.Join(n, sharding)), must(logs.Join(n, sharding)), must(threeSteps.Join(n, sharding))}, nil
	}, func(_ int, cfg *troupe.Config) {
		cfg.Name, cfg.Store, cfg.NoFastFailover, cfg.Log = name, open(), true, slog.New(slog.DiscardHandler)
	})
	for i := range nodes {
		r = append(r, cluster.App(i))
	}
	return r
}

// run spreads an operation with 100 bytes over 64 entities, until stop returns true. It returns their number.
func (r rig) run(t testing.TB, op operation, callers int, stop func(done int64) bool) float64 {
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	var all sync.WaitGroup
	var done atomic.Int64
	for caller := range callers {
		all.Go(func() {
			for n := caller; !stop(done.Load()); n += callers {
				op.run(ctx, r[int(done.Add(1))%len(r)], fmt.Sprint(n%64), fmt.Sprintf("%-100s", rand.Text()))
			}
		})
	}
	all.Wait()
	for r[0].unhandled.Load() > 0 {
		must(0, ctx.Err())
		time.Sleep(50 * time.Millisecond)
	}
	time.Sleep(100 * time.Millisecond) // for the last handler's commit
	return float64(done.Load())
}

// A transactionCount counts the transactions on entities and feeds, including refused ones.
type transactionCount struct{ atomic.Int64 }

func (c *transactionCount) ObserveBatch(_ context.Context, b gocql.ObservedBatch) {
	if strings.Contains(b.Statements[0], " IF ") && slices.ContainsFunc(b.Values[0], func(v any) bool { return v == "entity" || v == "feed" }) {
		c.Add(1)
	}
}

func (c *transactionCount) opener(t testing.TB, address string) func() store.Store {
	return func() store.Store {
		observe := func(cfg *gocql.ClusterConfig) { cfg.BatchObserver = c }
		db := must(cassandra.Open(t.Context(), cassandra.Config{URL: "cassandra://" + address + "/test?replication=1", Configure: observe}))
		t.Cleanup(func() { _ = db.Close() })
		return db
	}
}

// TestScaling counts transactions on three servers with one replica. One caller keeps operations from sharing
// transactions, which would favor one node.
func TestScaling(t *testing.T) {
	if !*replicas {
		t.Skip("run make cassandra-scaling")
	}
	address := servertest.StartCassandraCluster(t, 3)[0].Address
	new(transactionCount).opener(t, address)() // creates the tables
	admin := must(gocql.NewCluster(address).CreateSession())
	defer admin.Close()
	for _, nodes := range []int{1, 6} {
		t.Run(fmt.Sprint(nodes, " nodes"), func(t *testing.T) {
			var count transactionCount
			r := newRig(t, nodes, count.opener(t, address))
			for _, op := range operations {
				r.run(t, op, 1, func(done int64) bool { return done == 64 }) // claims the entities
				count.Store(0)
				done := r.run(t, op, 1, func(done int64) bool { return done == 320 })
				each := float64(count.Load()) / done
				t.Logf("%s: %.2f transactions", op.name, each)
				if each < 1 || each > 1.02*op.transactions { // a commit that times out is repeated
					t.Errorf("want %v", op.transactions)
				}
			}
		})
	}
	var writes []int64
	var total int64
	for _, host := range admin.GetHosts() {
		var n int64
		must(0, admin.Query(`SELECT count FROM system_views.local_write_latency WHERE keyspace_name = 'system' AND table_name = 'paxos'`).
			SetHostID(host.HostID()).Scan(&n))
		writes, total = append(writes, n), total+n
	}
	t.Logf("Paxos writes of each server: %v", writes)
	if total == 0 || slices.Max(writes) > total/2 {
		t.Error("want no server with more than half")
	}
}

// cpuTime includes the process's children.
func cpuTime(pid int) (total time.Duration) {
	children, _ := os.ReadFile(fmt.Sprintf("/proc/%d/task/%[1]d/children", pid))
	for id := range strings.FieldsSeq(fmt.Sprint(pid, " ", string(children))) {
		stat, err := os.ReadFile("/proc/" + id + "/stat")
		if err != nil {
			continue // it has ended
		}
		for _, ticks := range strings.Fields(string(stat))[13:17] {
			total += time.Duration(must(strconv.Atoi(ticks))) * 10 * time.Millisecond
		}
	}
	return total
}

// costs returns the median transactions and milliseconds of server CPU for each operation.
func (r rig) costs(b *testing.B, pid, warmUp int, length time.Duration, transactions func() int64) (medians [][2]float64) {
	const rounds = 3
	samples := make([][2][rounds]float64, len(operations))
	for round := -warmUp; round < rounds; round++ {
		for i, op := range operations {
			count, cpu, began := transactions(), cpuTime(pid), time.Now()
			done := r.run(b, op, 64, func(int64) bool { return time.Since(began) > length })
			samples[i][0][max(round, 0)] = float64(transactions()-count) / done
			samples[i][1][max(round, 0)] = (cpuTime(pid) - cpu).Seconds() * 1000 / done
		}
	}
	for _, s := range samples {
		slices.Sort(s[0][:])
		slices.Sort(s[1][:])
		medians = append(medians, [2]float64{s[0][rounds/2], s[1][rounds/2]})
	}
	return medians
}

// BenchmarkCosts prints the table of costs for docs/benchmarks/cassandra.md. One server runs at a time.
func BenchmarkCosts(b *testing.B) {
	var ours, theirs [][2]float64
	b.Run("PostgreSQL", func(b *testing.B) {
		server := postgrestest.New(b)
		admin := must(pgx.Connect(b.Context(), server.URL()))
		defer admin.Close(b.Context())
		db := must(postgres.Open(b.Context(), postgres.Config{URL: server.URL()}))
		b.Cleanup(func() { _ = db.Close() })
		theirs = newRig(b, 1, func() store.Store { return db }).costs(b, server.PID(), 1, time.Second, func() (id int64) {
			must(0, admin.QueryRow(b.Context(), `SELECT txid_current()`).Scan(&id))
			return id
		})
	})
	b.Run("Cassandra", func(b *testing.B) {
		server := servertest.CassandraOptions{Production: true}.Start(b)
		var count transactionCount
		open := count.opener(b, server.Address)
		ours = newRig(b, 1, open).costs(b, server.PID(), 9, 2*time.Second, count.Load)
	})
	fmt.Println("| Operation | Cassandra transactions | Cassandra CPU, ms | PostgreSQL transactions | PostgreSQL CPU, ms | Ratio of CPU |\n|---|--:|--:|--:|--:|--:|")
	for i := range min(len(ours), len(theirs)) {
		fmt.Printf("| %s | %.2f | %.2f | %.3f | %.3f | %.0f |\n", operations[i].name, ours[i][0], ours[i][1], theirs[i][0], theirs[i][1], ours[i][1]/theirs[i][1])
	}
}
