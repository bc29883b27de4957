//go:build full || acceptance

package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/shard"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

// An unregisteredStore is that of a node whose registration has expired and that never learns it:
// its membership is in a store of its own. A real node soon stops, so this is the worst case.
type unregisteredStore struct {
	store.Leases
	driver.Bootstrapper
	driver.Runners
	driver.State
	driver.Journal
	driver.Inbox
	driver.Indexer
	driver.Projections
	driver.Locks
	frozen *atomic.Bool // it takes no new ring lease
}

func (unregisteredStore) Close() error { return nil }

func (s unregisteredStore) AcquireRingLease(ctx context.Context, r driver.TypeID, seat driver.RingLease, ttl time.Duration) (store.Token, error) {
	if s.frozen.Load() {
		return 0, store.ErrUnknown
	}
	return s.Locks.AcquireRingLease(ctx, r, seat, ttl)
}

func reshardFencesANodeThatMissedTheStop(r *resharding) {
	ids, own, db := purseIDs(6), store.NewMemory(), r.open()
	var frozen atomic.Bool
	old := r.startOn(unregisteredStore{own, own, own, db, db, db, db, db, db, &frozen})
	stale := r.join(old, r.sharding(4))
	r.pay(stale, ids, "first", 1)

	paying, stopPaying := context.WithCancel(r.ctx)
	defer stopPaying()
	var payers sync.WaitGroup
	sent, acknowledged := make([]int, len(ids)), make([]int, len(ids))
	for i, id := range ids {
		payers.Go(func() {
			for err := error(nil); err == nil; time.Sleep(10 * time.Millisecond) {
				sent[i]++
				if _, err = payPurse(entity.WithKey(paying, fmt.Sprint(sent[i])), stale, id, 1); err == nil {
					acknowledged[i]++
				}
			}
		})
	}
	frozen.Store(true)
	r.command("purse", 7, 0)
	n := r.start()
	c := r.join(n, r.sharding(7))
	r.pay(c, ids, "second", 10)
	frozen.Store(false)
	r.wantNoWrites(stale, ids)
	stopPaying()
	payers.Wait()

	for i, id := range ids {
		cents, err := purseCents(r.ctx, c, id, entity.None{})
		r.check(err)
		r.equal(fmt.Sprintf("%d cents after %d acknowledged payments", cents, acknowledged[i]), cents >= 11+acknowledged[i], true)
		for key := max(1, sent[i]-3); key <= sent[i]; key++ {
			r.pay(c, ids[i:i+1], fmt.Sprint(key), 1)
		}
		r.wantCents(c, ids[i:i+1], 11+sent[i])
	}
}

// wantNoWrites waits until the node with the old count refuses each entity. With a ring it may wait for
// a lock instead, which the new node holds.
func (r *resharding) wantNoWrites(stale *entity.Client[int], ids []string) {
	r.each(ids, func(id string) error {
		for {
			_, err := payPurse(entity.WithKey(r.ctx, "late"), stale.WithTimeout(time.Second), id, 50)
			switch {
			case err == nil:
				return fmt.Errorf("the old node has written %s after the new one", id)
			case r.ring, errors.Is(err, shard.ErrLayout):
				return nil
			case r.ctx.Err() != nil:
				return err
			}
		}
	})
}

// The first ID goes from shard 0 to shard -3, which the old layout lacks and no ring has ever locked.
func reshardRaisesEpochs(r *resharding) {
	ids, ring := purseIDs(2), r.storeRing("purse")
	r.seed(ids, 2)
	db := r.open()
	known, err := db.RaiseTerm(r.ctx, ring, 50)
	r.check(err)
	r.command("purse", 5, 0)

	// A coordinator that could not reach the store has taken the next term, and was frozen before its claim.
	err = r.db.Claim(r.ctx, driver.Ownership{Shard: ring.Shard("0"), Epoch: driver.Epoch{Term: known + 1, N: 1}})
	r.equal("the late claim is refused", errors.Is(err, store.ErrStaleEpoch), true)

	c := r.join(r.start(), r.sharding(0))
	r.equal("the shard", c.Region().ShardOf(ids[0]), -3)
	r.wantCents(c, ids, 1)
	_, locks, err := r.db.Table(r.ctx, ring)
	r.check(err)
	r.equal("a ring has locked it", slices.ContainsFunc(locks, func(l driver.Lock) bool { return l.Shard == "-3" }), r.ring)
	for _, l := range locks { // otherwise a read on Cassandra would not fence the entity's old owner
		r.equal(fmt.Sprintf("the epoch %v of shard %s is above the old ones", l.Epoch, l.Shard), l.Epoch.Term > known, true)
	}
	r.pay(c, ids, "second", 10)
	r.wantCents(c, ids, 11)
}
