//go:build acceptance

package cassandra_test

import (
	"context"
	"crypto/rand"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	gocql "github.com/apache/cassandra-gocql-driver/v2"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
)

// An answerHook sees the statements of each request, and can delay its answer.
type answerHook func(statements []string, values [][]any)

func (h answerHook) ObserveQuery(_ context.Context, q gocql.ObservedQuery) {
	h([]string{q.Statement}, [][]any{q.Values})
}

func (h answerHook) ObserveBatch(_ context.Context, b gocql.ObservedBatch) { h(b.Statements, b.Values) }

func (k keyspace) hookedLogs(t testing.TB, shards int, hook answerHook) (_ *entity.Client[int], stop func()) {
	db := k.openWith(t, func(c *gocql.ClusterConfig) { c.QueryObserver, c.BatchObserver = hook, hook })
	n := must(troupe.Start(t.Context(), besideOthers(troupe.Config{Name: rand.Text(), Store: db, NoFastFailover: true, Log: slog.New(slog.DiscardHandler)})))
	t.Cleanup(n.Kill)
	return must(logs.Join(n, entity.Sharding{Shards: shards})), n.Kill
}

// A barrier holds the answers to one kind of statement about the entities whose IDs have a prefix.
type barrier struct {
	statement, prefix string
	open              chan struct{}
	held              sync.Map // by ID
}

func (b *barrier) hold(statements []string, values [][]any) {
	matched := false
	for i, statement := range statements {
		for _, v := range values[i] {
			if id, _ := v.(string); strings.HasPrefix(id, b.prefix) && strings.Contains(statement, b.statement) {
				b.held.Store(id, true)
				matched = true
			}
		}
	}
	if matched {
		<-b.open
	}
}

func (b *barrier) count() any {
	n := 0
	for range b.held.Range {
		n++
	}
	return n
}

// overlap holds one step of an entity's operation. Then 7 more entities, and 56 more, must get as far.
func (k keyspace) overlap(t *testing.T) {
	for _, shards := range []int{1, 16} {
		var current atomic.Pointer[barrier]
		client, stop := k.hookedLogs(t, shards, func(statements []string, values [][]any) {
			if b := current.Load(); b != nil {
				b.hold(statements, values)
			}
		})
		call := func(ctx context.Context, id string) error { return errorOf(note(ctx, client, id, nil)) }
		send := func(ctx context.Context, id string) error { return note.SendDurable(ctx, client, id, nil) }
		for _, step := range []struct {
			name, statement string
			operation       func(context.Context, string) error
		}{
			{"Load", "SELECT DISTINCT version, header, TTL", call},
			{"Result", "key = ? AND seq >= ?", call},
			{"Hint", `INSERT INTO "test".troupe_ready`, call},
			{"Commit", "IF version = ? AND mail = ?", call},
			{"Send", "IF tail = ?", send},
		} {
			t.Run(fmt.Sprint(step.name, shards), func(t *testing.T) {
				ctx, cancel := context.WithTimeout(entity.WithKey(t.Context(), step.name), 5*time.Minute)
				defer cancel()
				b := &barrier{statement: step.statement, prefix: "held", open: make(chan struct{})}
				current.Store(b)
				b.fill(t, func(id string) error { return step.operation(ctx, id) })
			})
		}
		stop()
	}
}

func (b *barrier) fill(t *testing.T, operation func(id string) error) {
	var running sync.WaitGroup
	defer running.Wait()
	defer close(b.open)
	for i := 1; i <= 64; i++ {
		running.Go(func() {
			err := operation(fmt.Sprint(b.prefix, i))
			if err != nil {
				t.Errorf("entity %d: %v", i, err)
			}
		})
		if i == 1 || i == 8 || i == 64 {
			eventually(t, "entities with a request in flight", i, b.count)
		}
	}
}

// BenchmarkSlowRequests is described in bench/README.md.
func BenchmarkSlowRequests(b *testing.B) {
	k := startServer(b)
	fmt.Println("| Shards | Entities | First call, s | Later call, s |")
	for _, shards := range []int{1000, 1} {
		var delay atomic.Int64
		client, stop := k.hookedLogs(b, shards, func([]string, [][]any) { time.Sleep(time.Duration(delay.Load())) })
		call := func(prefix string, entities int) float64 {
			ctx, cancel := context.WithTimeout(b.Context(), time.Minute)
			defer cancel()
			began := time.Now()
			var calls sync.WaitGroup
			for i := range entities {
				calls.Go(func() { must(note(ctx, client, fmt.Sprint(prefix, entities, "-", i), nil)) })
			}
			calls.Wait()
			return time.Since(began).Seconds()
		}
		for range 20 {
			call("warm-up", 16)
		}
		delay.Store(int64(250 * time.Millisecond))
		call("warm-up", 1)
		for _, entities := range []int{1, 8, 64} {
			first := call("e", entities)
			later := []float64{call("e", entities), call("e", entities), call("e", entities)}
			slices.Sort(later)
			fmt.Printf("| %d | %d | %.1f | %.1f |\n", shards, entities, first, later[1])
		}
		stop()
	}
}
