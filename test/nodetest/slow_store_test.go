//go:build full || acceptance

package nodetest

import (
	"context"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/storetest"
)

// A slowness draws round trips of 550 to 950 ms, once it has begun.
type slowness struct {
	mu     sync.Mutex
	random *rand.Rand
	begun  bool
}

func (s *slowness) begin() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.begun = true
}

func (s *slowness) roundTrip() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.begun {
		return 0
	}
	return time.Duration(550+s.random.IntN(400)) * time.Millisecond
}

// slowLeases delays each request for a lease, and then its answer, by half of a round trip.
type slowLeases struct {
	*storetest.Faulty
	slowness *slowness
}

func (s slowLeases) slowly(ctx context.Context, request func() (store.LeaseState, error)) (store.LeaseState, error) {
	oneWay := s.slowness.roundTrip() / 2
	if !wake.Sleep(ctx, oneWay) {
		return store.LeaseState{}, store.ErrUnknown
	}
	h, err := request()
	if !wake.Sleep(ctx, oneWay) {
		return store.LeaseState{}, store.ErrUnknown
	}
	return h, err
}

func (s slowLeases) Acquire(ctx context.Context, name, owner string, ttl time.Duration) (store.LeaseState, error) {
	return s.slowly(ctx, func() (store.LeaseState, error) { return s.Faulty.Acquire(ctx, name, owner, ttl) })
}

func (s slowLeases) Renew(ctx context.Context, name, owner string, token store.Token, ttl time.Duration) (store.LeaseState, error) {
	return s.slowly(ctx, func() (store.LeaseState, error) { return s.Faulty.Renew(ctx, name, owner, token, ttl) })
}

// A renewal of the liveness lease takes two requests, and only the first is answered in time at these round trips.
// The leases of live nodes therefore expire now and then, and a witness must not take them.
func TestAShortPartitionEvictsNobodyWhileTheStoreIsSlow(t *testing.T) {
	for seed := range uint64(20) {
		inWorld(t, func(t *testing.T, w *world) {
			slow := &slowness{random: rand.New(rand.NewPCG(seed, 1))}
			f := w.startFleet(4, func(c *troupe.Config) { c.Store = slowLeases{c.Store.(*storetest.Faulty), slow} })
			slow.begin()
			heal := w.part(f.nodes[:2], f.nodes[2:])
			time.Sleep(6 * time.Second)
			heal()
			if alive := w.lives(20*time.Second, f.nodes); len(alive) != len(f.nodes) {
				t.Errorf("seed %d: %d of %d nodes have survived", seed, len(alive), len(f.nodes))
			}
		})
	}
}
