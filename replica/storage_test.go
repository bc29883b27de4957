package replica_test

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/crdt"
	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/replica"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

// A stalledStore blocks writes while stalled is set.
type stalledStore struct {
	store.Store
	stalled atomic.Bool
}

func (s *stalledStore) Put(ctx context.Context, t driver.Ownership, key string, at store.Revision, value []byte) (store.Revision, error) {
	if s.stalled.Load() {
		<-ctx.Done()
		return 0, ctx.Err()
	}
	return s.Store.Put(ctx, t, key, at, value)
}

// The other nodes and the store still have the old count when the new increments arrive.
func TestIncrementsAfterTheRemovalOfAKeyAreKept(t *testing.T) {
	type counts = crdt.PNCounterMap[string]
	for _, level := range []replica.Level{replica.Local, replica.Majority} {
		db := store.NewMemory()
		inCluster(t, 3, func(t *testing.T, c cluster) {
			on := func(i int) *replica.Key[counts] { return open[counts](t, c.Node(i), "stock", replica.Durable()) }
			add := func(n int64) func(*crdt.Writer, counts) counts {
				return func(w *crdt.Writer, m counts) counts { return m.Add(w, "pen", n) }
			}
			check(t, on(0).Update(t.Context(), level, add(10)))
			time.Sleep(10 * time.Second)
			check(t, on(0).Update(t.Context(), level, func(w *crdt.Writer, m counts) counts { return m.Remove(w, "pen") }))
			for range 3 {
				check(t, on(0).Update(t.Context(), level, add(1)))
			}
			time.Sleep(10 * time.Second)
			check(t, c.Leave(2))
			check(t, c.Restart(2))
			for i := range 3 {
				if got := get(t, on(i), replica.Local).Get("pen"); got != 3 {
					t.Errorf("with %v, node %d reads %d, want 3", level, i, got)
				}
			}
		}, func(_ int, c *troupe.Config) { c.Store = db })
	}
}

func TestDurableWriteWhileTheStoreStalls(t *testing.T) {
	db := &stalledStore{Store: store.NewMemory()}
	inCluster(t, 1, func(t *testing.T, c cluster) {
		k := open[crdt.GCounter](t, c.Node(0), "kept", replica.Durable())
		db.stalled.Store(true)
		time.AfterFunc(time.Second, func() {
			if waits := fmt.Sprint(observe.Of(c.Node(0)).Components.Replica().Waits()); !strings.Contains(waits, "waits for the store") {
				t.Errorf("waits = %s", waits)
			}
		})
		wantError(t, k.Update(t.Context(), replica.Local, increment), replica.ErrUnconfirmed, "store")
		db.stalled.Store(false)
		check(t, k.Update(t.Context(), replica.Local, func(_ *crdt.Writer, v crdt.GCounter) crdt.GCounter { return v }))
		check(t, c.Restart(0))
		wantCount(t, open[crdt.GCounter](t, c.Node(0), "kept", replica.Durable()), replica.Local, 1)
	}, func(_ int, c *troupe.Config) { c.Store = db })
}
