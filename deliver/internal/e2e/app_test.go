package e2e

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/shard"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/store/storetest"
	"github.com/troupe-go/troupe/troupetest"
)

type notes struct{ Lines []string }

// An app is a cluster of entities that record the texts sent to them.
type app struct {
	*troupetest.Cluster[*entity.Client[notes]]
	t        *testing.T
	db       *slowStore
	typ      *entity.Type[notes]
	add      entity.Op[notes, string, int]
	read     entity.Op[notes, entity.None, []string]
	sharding entity.Sharding
	on       func(c entity.Ctx, text string) error // runs in add

	// awaitFounding is set if the store has its own clock. Each start founds the cluster, which no other
	// node may then do for 400 ms on that clock.
	awaitFounding func()
}

// A slowStore takes a millisecond before and after each commit and read, so that they overlap.
type slowStore struct {
	*storetest.Faulty
	queries     atomic.Int64
	failures    atomic.Int64 // calls of RecordFailure
	enqueues    atomic.Int64
	refuse      atomic.Bool // the next commit
	enqueueTime time.Duration
	removeTime  time.Duration
	removals    atomic.Int64 // of dead letters, until one has an unknown outcome
	committed   atomic.Pointer[func()]
}

func (s *slowStore) Commit(ctx context.Context, b driver.Batch) error {
	time.Sleep(time.Millisecond)
	defer time.Sleep(time.Millisecond)
	if s.refuse.Swap(false) {
		return driver.Refusals{0: store.ErrConflict}
	}
	if f := s.committed.Swap(nil); f != nil {
		defer (*f)()
	}
	return s.Faulty.Commit(ctx, b)
}

func (s *slowStore) Enqueue(ctx context.Context, b driver.MessageBatch) error {
	s.enqueues.Add(1)
	time.Sleep(s.enqueueTime)
	return s.Faulty.Enqueue(ctx, b)
}

func (s *slowStore) Receive(ctx context.Context, r driver.TypeID, ids []string, now int64) ([]driver.MessagePage, error) {
	s.queries.Add(1)
	time.Sleep(time.Millisecond)
	defer time.Sleep(time.Millisecond)
	return s.Faulty.Receive(ctx, r, ids, now)
}

func (s *slowStore) Pending(ctx context.Context, cluster string, after driver.Position, until int64, limit int) ([]driver.Message, error) {
	s.queries.Add(1)
	return s.Faulty.Pending(ctx, cluster, after, until, limit)
}

func inBubble(t *testing.T, f func(*app), options ...entity.Option) {
	synctest.Test(t, func(t *testing.T) {
		t.Cleanup(func() { time.Sleep(time.Hour) }) // lets sleeping handlers end
		a := &app{t: t, db: &slowStore{Faulty: storetest.NewFaulty(store.NewMemory())}, typ: entity.Stored[notes]("notes", options...)}
		a.sharding.Shards, a.on = 8, func(entity.Ctx, string) error { return nil }
		a.add = entity.Method(a.typ, "add", func(n *notes, c entity.Ctx, text string) (int, error) {
			n.Lines = append(n.Lines, text)
			return len(n.Lines), a.on(c, text)
		})
		a.read = entity.Method(a.typ, "read", func(n *notes, _ entity.Ctx, _ entity.None) ([]string, error) { return n.Lines, nil })
		f(a)
	})
}

func bothPlacements(t *testing.T, f func(*app), options ...entity.Option) {
	for name, ring := range map[string]*shard.Ring{"coordinator": nil, "ring": {Lazy: true}} {
		t.Run(name, func(t *testing.T) { inBubble(t, func(a *app) { a.sharding.Ring = ring; f(a) }, options...) })
	}
}

func (a *app) start(nodes int) {
	a.Cluster = troupetest.New(a.t, nodes, func(n *troupe.Node) (*entity.Client[notes], error) { return a.typ.Join(n, a.sharding) },
		func(_ int, c *troupe.Config) { c.Store = a.db })
	time.Sleep(5 * time.Second)
}

func (a *app) restartAll(downtime time.Duration) {
	for i := range a.Size() {
		a.Kill(i)
	}
	time.Sleep(downtime)
	for i := range a.Size() {
		a.is(a.Restart(i), nil)
	}
}

func (a *app) is(err, want error) {
	a.t.Helper()
	if !errors.Is(err, want) {
		a.t.Fatalf("got error %v, want %v", err, want)
	}
}

func (a *app) equal(got, want any) {
	a.t.Helper()
	if fmt.Sprint(got) != fmt.Sprint(want) {
		a.t.Fatalf("got %v, want %v", got, want)
	}
}

func (a *app) send(id string, texts ...string) {
	a.t.Helper()
	for i, text := range texts {
		a.is(a.add.SendDurable(a.t.Context(), a.App(i%a.Size()), id, text), nil)
	}
}

func (a *app) lines(id string) []string {
	a.t.Helper()
	lines, err := a.read(a.t.Context(), a.App(0), id, entity.None{})
	a.is(err, nil)
	return lines
}

func (a *app) owner(id string) int {
	a.lines(id)
	region := a.App(0).Region()
	home, _ := region.Home(region.ShardOf(id))
	return a.Index(home)
}

// stored counts the messages and reminders in the store, without starting an entity.
func (a *app) stored() int {
	all, err := a.db.Pending(a.t.Context(), "troupe", driver.Position{}, 1<<62, 1<<20)
	a.is(err, nil)
	return len(all)
}

func (a *app) deadLetters() []deliver.DeadLetter {
	letters, err := deliver.DeadLetters(a.t.Context(), a.Node(0), 0, 100)
	a.is(err, nil)
	return letters
}
