package outcomes

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/internal/storage/faulty"
	"github.com/troupe-go/troupe/shard"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/troupetest"
	"github.com/troupe-go/troupe/workflow"
)

// An entry asks an entity to append its number to a log. Its method ignores cancellation.
type entry struct {
	Number int
	Takes  time.Duration
	Reject bool
}

var discard = slog.New(slog.DiscardHandler)

const errRejected = entity.Error("rejected as planned")

type (
	ledger   = []int
	appendOp = entity.Op[ledger, entry, int]
)

// A kind is a type with its operations.
type kind struct {
	typ    *entity.Type[ledger]
	append appendOp
	read   entity.ViewOp[ledger, entity.None, ledger]
}

// An app is what one node has joined.
type app struct {
	node *troupe.Node
	ctx  context.Context
}

// A site is a cluster with a durable and an in-memory type.
type site struct {
	*troupetest.Cluster[app]
	t        *testing.T
	sharding entity.Sharding
	db       *store.Memory
	served   store.Store // db, as the members see it
	conns    []*conn     // one for each member

	durable, memory kind
	transaction     appendOp
	failLoads       atomic.Bool
	saga            *workflow.Workflow[sagaInput, int]
	undone          sync.Map // the outcome that the undo of each sagaInput was told

	mu      sync.Mutex
	begun   map[string][]int // the in-memory entities' calls, across their incarnations
	letters []actor.DeadLetter
}

// A conn is one member's connection to the database.
type conn struct {
	latency atomic.Pointer[func() time.Duration]
	isDown  atomic.Bool
}

func (c *conn) setLatency(d time.Duration) {
	c.latency.Store(new(func() time.Duration { return d }))
}

// Inject spends half of the latency before the request, and half after it.
func (c *conn) Inject(ctx context.Context, _ faulty.Access, request faulty.Request) error {
	half := (*c.latency.Load())() / 2
	if inTime := wake.Sleep(ctx, half); !inTime || c.isDown.Load() {
		return errors.Join(store.ErrUnknown, ctx.Err())
	}
	err := request(ctx, true)
	if inTime := wake.Sleep(ctx, half); !inTime {
		return errors.Join(store.ErrUnknown, ctx.Err())
	}
	return err
}

// flakyLoads fails as a user's wrapper might, with an error that is none of package store's.
type flakyLoads struct {
	*store.Memory
	fail *atomic.Bool
}

func (s flakyLoads) Load(ctx context.Context, r driver.TypeID, queries []driver.Query) ([]driver.History, error) {
	if s.fail.Load() {
		return nil, errors.New("the key service is down")
	}
	return s.Memory.Load(ctx, r, queries)
}

var placements = map[string]func() entity.Sharding{
	"coordinator": func() entity.Sharding { return entity.Sharding{Shards: 4} },
	"ring":        func() entity.Sharding { return entity.Sharding{Shards: 4, Ring: new(shard.Ring)} },
}

// newSite declares the types. A test may add to them before it calls start.
func newSite(t *testing.T, sharding entity.Sharding) *site {
	s := &site{t: t, sharding: sharding, db: store.NewMemory(), begun: map[string][]int{}}
	s.served = flakyLoads{s.db, &s.failLoads}
	s.declareSaga()
	s.durable = declare(entity.Stored[ledger]("durable"), appendEntry)
	s.transaction = entity.Transaction(s.durable.typ, "transaction", appendEntry)
	s.memory = declare(entity.InMemory[ledger]("memory"), func(l *ledger, c entity.Ctx, e entry) (int, error) {
		if !e.Reject {
			s.begin(c.ID(), e.Number)
		}
		return appendEntry(l, c, e)
	})
	return s
}

func declare(typ *entity.Type[ledger], method func(*ledger, entity.Ctx, entry) (int, error)) kind {
	read := func(l *ledger, _ entity.None) (ledger, error) { return *l, nil }
	return kind{typ, entity.Method(typ, "append", method), entity.View(typ, "read", read)}
}

func appendEntry(l *ledger, _ entity.Ctx, e entry) (int, error) {
	time.Sleep(e.Takes)
	if e.Reject {
		return 0, errRejected
	}
	*l = append(*l, e.Number)
	return len(*l), nil
}

func (s *site) begin(id string, number int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.begun[id] = append(s.begun[id], number)
}

func (s *site) join(n *troupe.Node) (app, error) {
	ctx, err := entity.Join(s.t.Context(), n, s.sharding, s.durable.typ, s.memory.typ, s.saga)
	return app{n, ctx}, err
}

func (s *site) start(nodes int) *site {
	for range nodes {
		c := new(conn)
		c.setLatency(2 * time.Millisecond)
		s.conns = append(s.conns, c)
	}
	s.Cluster = troupetest.New(s.t, nodes, s.join, func(i int, c *troupe.Config) {
		c.Store = faulty.Wrap(s.served, s.conns[i])
		c.Log, c.DeadLetter = discard, s.deadLetter
	})
	time.Sleep(10 * time.Second)
	return s
}

func (s *site) deadLetter(l actor.DeadLetter) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.letters = append(s.letters, l)
}

func (s *site) deadLetters() []actor.DeadLetter {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.letters)
}

// callOnly starts a node that only calls.
func (s *site) callOnly() app {
	n, err := troupe.Start(s.t.Context(), troupe.Config{CallOnly: true, Store: s.db, Transport: s.Network(), Log: discard})
	must(s.t, err)
	s.t.Cleanup(n.Kill)
	a, err := s.join(n)
	must(s.t, err)
	return a
}

// send is a plain send from outside any method.
func (k kind) send(ctx context.Context, a app, id string, e entry) error {
	return k.append.Tell(ctx, k.typ.From(a.ctx), id, e)
}

// owner starts an entity, and returns the index of its node.
func (s *site) owner(k kind, id string) int {
	client := k.typ.From(s.App(s.running()).ctx)
	_, err := k.read(s.t.Context(), client.WithTimeout(time.Minute), id, entity.None{})
	must(s.t, err)
	home, _ := client.Region().Home(client.Region().ShardOf(id))
	return s.Index(home)
}

// running returns the index of a node that runs.
func (s *site) running() int {
	for i := range s.Size() {
		if s.Running(i) && s.Node(i).Err() == nil {
			return i
		}
	}
	s.t.Fatal("no node runs")
	return -1
}

// applied returns the stored log of a durable entity, or the calls that an in-memory one has begun.
func (s *site) applied(k kind, id string) []int {
	if k.typ == s.memory.typ {
		s.mu.Lock()
		defer s.mu.Unlock()
		return slices.Clone(s.begun[id])
	}
	log, err := k.read(s.t.Context(), k.typ.From(s.App(s.running()).ctx).WithTimeout(time.Minute), id, entity.None{})
	must(s.t, err)
	return log
}

// wantInOrder checks that a log has the numbers from 1 to last, once and in order.
func wantInOrder(t *testing.T, log []int, last int) {
	t.Helper()
	want := make([]int, last)
	for i := range want {
		want[i] = i + 1
	}
	if !slices.Equal(log, want) {
		t.Errorf("the entity has applied %v, want 1 to %d", log, last)
	}
}

// firstOfEach removes the repeats of a log.
func firstOfEach(log []int) (first []int) {
	seen := map[int]bool{}
	for _, n := range log {
		if !seen[n] {
			seen[n], first = true, append(first, n)
		}
	}
	return first
}

func name(parts ...any) string { return strings.TrimSpace(fmt.Sprintln(parts...)) }

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
