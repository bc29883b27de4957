//go:build full || acceptance

package entity_test

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/troupetest"
)

// A lockingStore times out the writes of entity "locked" until it is unlocked.
type lockingStore struct {
	*store.Memory
	unlocked atomic.Bool
}

func (s *lockingStore) Commit(ctx context.Context, b driver.Batch) error {
	if !s.unlocked.Load() && slices.ContainsFunc(b.Writes, func(w driver.Write) bool { return w.Entity == "locked" }) {
		return fmt.Errorf("%w: lock timeout", store.ErrUnknown)
	}
	return s.Memory.Commit(ctx, b)
}

func TestBlockedCommitDoesNotHoldUpItsShardsHandoff(t *testing.T) {
	bothAuthorities(t, func(t *testing.T, sharding entity.Sharding) {
		a, db := newApp(t, false), &lockingStore{Memory: store.NewMemory()}
		sharding.Shards = 1
		c := troupetest.New(t, 3, func(n *troupe.Node) (*entity.Client[counter], error) { return a.typ.Join(n, sharding) },
			func(_ int, c *troupe.Config) { c.Store = db })
		time.Sleep(10 * time.Second)
		ok(a.add(t.Context(), c.App(0), "other", 1))
		host := c.Index(c.App(0).Region().Why(t.Context(), "other").Home)
		client, answer := c.App((host+1)%3).WithTimeout(time.Minute), make(chan int)
		go func() { answer <- ok(a.add(t.Context(), client, "locked", 5)) }()
		time.Sleep(5 * time.Second)
		go func() { equal(t, c.Leave(host), nil) }()
		for range 100 {
			began := time.Now()
			if ok(a.add(t.Context(), client, "other", 1)); time.Since(began) > 2*time.Second {
				t.Errorf("another entity waited for %v", time.Since(began))
			}
			time.Sleep(200 * time.Millisecond)
		}
		db.unlocked.Store(true)
		equal(t, <-answer, 5)
		equal(t, ok(a.add(t.Context(), client, "locked", 0)), 5)
	})
}
