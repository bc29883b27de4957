package entity_test

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/shard"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/store/storetest"
	"github.com/troupe-go/troupe/troupetest"
)

type counter struct {
	Sum int
	Pad []byte
}

func (c *counter) apply(event any) { c.Sum += event.(int) }

// An app is a counter type of either durable kind, on a store whose faults a test controls.
type app struct {
	*troupetest.Cluster[*entity.Client[counter]]
	t       *testing.T
	db      *testStore
	typ     *entity.Type[counter]
	sourced bool
	add     entity.Op[counter, int, int]
	effects atomic.Int64
}

// testStore injects faults into commits only, and lets a test alter what is loaded.
type testStore struct {
	*store.Memory
	commits *storetest.Faulty
	last    atomic.Pointer[driver.Batch]
	batches atomic.Int64
	alter   func(driver.Query, *driver.History)
}

func (s *testStore) Commit(ctx context.Context, b driver.Batch) error {
	s.last.Store(&b)
	err := s.commits.Commit(ctx, b)
	if err == nil {
		s.batches.Add(1)
	}
	return err
}

func (s *testStore) Load(ctx context.Context, r driver.TypeID, queries []driver.Query) ([]driver.History, error) {
	found, err := s.Memory.Load(ctx, r, queries)
	for i := 0; s.alter != nil && i < len(found); i++ {
		s.alter(queries[i], &found[i])
	}
	return found, err
}

func newApp(t *testing.T, sourced bool, options ...entity.Option) *app {
	memory := store.NewMemory()
	a := &app{t: t, sourced: sourced, db: &testStore{Memory: memory, commits: storetest.NewFaulty(memory)}}
	if a.typ = entity.Stored[counter]("counter", options...); sourced {
		a.typ = entity.EventSourced("counter", (*counter).apply, append(options, entity.Event[int]("added"))...)
	}
	a.add = entity.Method(a.typ, "add", a.change)
	return a
}

// change validates after it has changed the state, so that a rejection needs a rollback.
func (a *app) change(s *counter, c entity.Ctx, n int) (int, error) {
	switch {
	case n == 0:
		return s.Sum, nil
	case a.sourced:
		c.Emit(n)
	default:
		s.Sum += n
	}
	c.AfterCommit(func(context.Context) { a.effects.Add(1) })
	if s.Sum < 0 {
		return 0, ErrFunds
	}
	return s.Sum, nil
}

func (a *app) start(nodes int, ring *shard.Ring) {
	if a.Cluster != nil {
		a.Close()
	}
	a.Cluster = troupetest.New(a.t, nodes, func(n *troupe.Node) (*entity.Client[counter], error) {
		return a.typ.Join(n, entity.Sharding{Shards: 4, Ring: ring})
	}, func(_ int, c *troupe.Config) { c.Store = a.db })
}

// expect adds n to entity "a" through node 0. want is the sum or an error.
func (a *app) expect(key string, n int, want any) {
	a.t.Helper()
	got, err := a.add(entity.WithKey(a.t.Context(), key), a.App(0), "a", n)
	if wantErr, _ := want.(error); !errors.Is(err, wantErr) || err == nil && got != want {
		a.t.Fatalf("add %d with key %q = %d, %v; want %v", n, key, got, err, want)
	}
}

func (a *app) stored() driver.History {
	found, err := a.db.Memory.Load(a.t.Context(), a.db.last.Load().TypeID(), []driver.Query{{Entity: "a", Limit: 1000}})
	equal(a.t, err, nil)
	return found[0]
}

func equal[T comparable](t *testing.T, got, want T) {
	t.Helper()
	if got != want {
		t.Errorf("got %v, want %v", got, want)
	}
}

func bubble(t *testing.T, name any, f func(*testing.T)) {
	t.Run(fmt.Sprint(name), func(t *testing.T) { synctest.Test(t, f) })
}

func bothKinds(t *testing.T, f func(*testing.T, *app)) {
	bubble(t, "stored", func(t *testing.T) { f(t, newApp(t, false)) })
	bubble(t, "event-sourced", func(t *testing.T) { f(t, newApp(t, true)) })
}
