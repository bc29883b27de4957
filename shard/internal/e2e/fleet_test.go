//go:build full || acceptance

package e2e_test

import (
	"context"
	"fmt"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/shard"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/troupetest"
)

const fleetShards = 60

// A fleet is a cluster with one in-memory device in each shard. A device's ID is its shard.
type fleet struct {
	*troupetest.Cluster[*entity.Client[int]]
	t         *testing.T
	work      func(context.Context, *entity.Client[int], string, time.Duration) (int, error)
	cancelled atomic.Int32 // handlers

	mu     sync.Mutex
	starts map[string][]troupe.Address // of each device, since the last call of forget
}

// newFleet starts the cluster. storeOf returns each node's store.
func newFleet(t *testing.T, nodes int, sharding entity.Sharding, storeOf func(node int) store.Store) *fleet {
	f := &fleet{t: t, starts: map[string][]troupe.Address{}}
	devices := entity.InMemory[int]("device")
	work := entity.Method(devices, "work", func(calls *int, c entity.Ctx, d time.Duration) (int, error) {
		select {
		case <-c.Done():
			f.cancelled.Add(1)
		case <-time.After(d):
		}
		*calls++
		return *calls, nil
	})
	f.work = func(ctx context.Context, c *entity.Client[int], id string, d time.Duration) (int, error) {
		return work(ctx, c, id, d)
	}
	sharding.Shards, sharding.Idle = fleetShards, -1
	sharding.ShardOf = func(id string, shards int) int {
		n, _ := strconv.ParseUint(id, 10, 16)
		return int(n) % shards
	}
	sharding.Observe = func(e shard.Event) {
		if e.Kind == shard.EntityStarted {
			f.mu.Lock()
			defer f.mu.Unlock()
			f.starts[e.ID] = append(f.starts[e.ID], e.Node.Address)
		}
	}
	f.Cluster = troupetest.New(t, nodes, func(n *troupe.Node) (*entity.Client[int], error) {
		return devices.Join(n, sharding)
	}, func(i int, c *troupe.Config) {
		if storeOf != nil {
			c.Store = storeOf(i)
		}
	})
	time.Sleep(5 * time.Second)
	return f
}

func shared(db store.Store) func(int) store.Store { return func(int) store.Store { return db } }

// callAll calls every device through the first node.
func (f *fleet) callAll() {
	f.t.Helper()
	for i := range fleetShards {
		_, err := f.work(f.t.Context(), f.App(0), fmt.Sprint(i), 0)
		must(f.t, err)
	}
}

// traffic calls every device through the first node again and again, until the returned function is called.
func (f *fleet) traffic() (stop func()) {
	var callers sync.WaitGroup
	var stopped atomic.Bool
	for i := range fleetShards {
		callers.Go(func() {
			for !stopped.Load() {
				if _, err := f.work(f.t.Context(), f.App(0), fmt.Sprint(i), 50*time.Millisecond); err != nil {
					f.t.Errorf("device %d: %v", i, err)
					return
				}
			}
		})
	}
	return func() {
		stopped.Store(true)
		callers.Wait()
	}
}

// forget returns the starts of devices since its last call.
func (f *fleet) forget() map[string][]troupe.Address {
	f.mu.Lock()
	defer f.mu.Unlock()
	starts := f.starts
	f.starts = map[string][]troupe.Address{}
	return starts
}

func (f *fleet) hosted(node int) (shards []string) {
	for _, s := range f.App(node).Region().Hosted() {
		shards = append(shards, s.Shard)
	}
	return shards
}

func (f *fleet) move(shard string, to int) error {
	return f.App(0).Region().Move(f.t.Context(), shard, f.Address(to))
}

// A slowLocks is a store whose answers to Give, or whose renewals, can be slow.
type slowLocks struct {
	*store.Memory
	giveTakes, renewalTakes atomic.Int64
}

func (s *slowLocks) UnlockShards(ctx context.Context, r driver.TypeID, runner string, token store.Token, locks []driver.Lock) error {
	defer time.Sleep(time.Duration(s.giveTakes.Load()))
	return s.Memory.UnlockShards(ctx, r, runner, token, locks)
}

func (s *slowLocks) RenewRingLease(ctx context.Context, r driver.TypeID, seat driver.RingLease, token store.Token, ttl time.Duration) error {
	time.Sleep(time.Duration(s.renewalTakes.Load()))
	return s.Memory.RenewRingLease(ctx, r, seat, token, ttl)
}

// A slowPuts is a store that takes 20 ms to write an entry, such as a pin.
type slowPuts struct{ *store.Memory }

func (s slowPuts) Put(ctx context.Context, t driver.Ownership, key string, at store.Revision, value []byte) (store.Revision, error) {
	time.Sleep(20 * time.Millisecond)
	return s.Memory.Put(ctx, t, key, at, value)
}
