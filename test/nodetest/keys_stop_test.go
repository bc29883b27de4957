//go:build full || acceptance

package nodetest

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/troupetest"
)

// A keylessStore never answers a request for an entity's idempotency keys.
type keylessStore struct {
	*store.Memory
	asked atomic.Bool
}

func (s *keylessStore) Capabilities() driver.Capabilities {
	can := s.Memory.Capabilities()
	can.ListsKeys = false // a load must not bring them either
	return can
}

func (s *keylessStore) ResultKeys(ctx context.Context, _ driver.TypeID, _, _ string, _ int) ([]string, error) {
	s.asked.Store(true)
	<-ctx.Done()
	return nil, fmt.Errorf("%w: %w", store.ErrUnknown, ctx.Err())
}

// The loss of a ring lease stops an entity in the same way, and its successor does not wait for that.
func TestAnEntityStopsWhileItReadsItsKeys(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var active atomic.Int64
		typ := entity.Stored[int]("counter")
		add := entity.Method(typ, "add", func(n *int, _ entity.Ctx, by int) (int, error) { *n += by; return *n, nil })
		entity.OnActivate(typ, func(*int, entity.Ctx) (func(), error) {
			active.Add(1)
			return func() { active.Add(-1) }, nil
		})
		db := &keylessStore{Memory: store.NewMemory()}
		c := troupetest.New(t, 1, func(n *troupe.Node) (*entity.Client[int], error) {
			return typ.Join(n, entity.Sharding{Shards: 1, HandOffTimeout: time.Second, Idle: -1})
		}, func(_ int, c *troupe.Config) { c.Store = db })
		_, err := add(entity.WithKey(t.Context(), "first"), c.App(0), "a", 1)
		if err := errors.Join(err, c.Restart(0)); err != nil { // only a loaded entity must read its keys
			t.Fatal(err)
		}
		for i := 0; i < 1000 && !db.asked.Load(); i++ {
			_, _ = add(entity.WithKey(t.Context(), fmt.Sprint(i)), c.App(0).WithTimeout(time.Second), "a", 1) // the last call times out
		}
		if !db.asked.Load() || active.Load() != 1 {
			t.Fatalf("%d entities are active, and the keys were read: %v", active.Load(), db.asked.Load())
		}
		left := make(chan error, 1)
		go func() { left <- c.Leave(0) }()
		time.Sleep(3 * time.Second)
		if active.Load() != 0 {
			t.Error("the entity is still active 2 s after the deadline of its handoff")
		}
		if err := <-left; err != nil {
			t.Error(err)
		}
	})
}
