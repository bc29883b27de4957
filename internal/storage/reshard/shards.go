package reshard

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"

	"github.com/troupe-go/troupe/internal/storage/paging"
	"github.com/troupe-go/troupe/internal/storage/shardlayout"
	"github.com/troupe-go/troupe/store/driver"
)

const (
	concurrentRequests = 8
	// termMargin skips the terms that coordinators may have chosen while the store was down.
	termMargin = 1000
)

var errShardState = errors.New("the type has data of shard.StateOf or Remember, which is stored by shard and cannot be moved; it keeps its count")

func (c Change) checkNoShardState(ctx context.Context, shards int) error {
	return c.eachShard(ctx, "checked", shards, func(ctx context.Context, s driver.Shard) error {
		entries, err := c.Store.List(ctx, s, "", 1)
		if len(entries) > 0 {
			return fmt.Errorf("%w: shard %s has the key %.80q", errShardState, s.ID, entries[0].Key)
		}
		return err
	})
}

// fence claims the shards in a new term, which refuses all writes under the old layout. A node checks
// the layout before it claims in that term or a later one.
func (c Change) fence(ctx context.Context, shards int) (driver.Epoch, error) {
	term, err := c.raiseTerm(ctx)
	if err != nil {
		return driver.Epoch{}, err
	}
	epoch := driver.Epoch{Term: term}
	return epoch, c.eachShard(ctx, "fenced", shards, func(ctx context.Context, s driver.Shard) error {
		return c.Store.Claim(ctx, driver.Ownership{Shard: s, Epoch: epoch})
	})
}

func (c Change) raiseTerm(ctx context.Context) (uint64, error) {
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	next, err := c.Store.RaiseTerm(ctx, c.Ring, 0)
	if err != nil {
		return 0, err
	}
	return c.Store.RaiseTerm(ctx, c.Ring, next+termMargin)
}

// deletePins deletes the pinned homes, whose shards now have other entities.
func (c Change) deletePins(ctx context.Context, epoch driver.Epoch) error {
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	owner := driver.Ownership{Shard: c.Ring.Shard(shardlayout.PinsShard), Epoch: epoch}
	if err := c.Store.Claim(ctx, owner); err != nil {
		return err
	}
	for e, err := range paging.Entries(ctx, c.Store, owner.Shard) {
		if err == nil {
			_, err = c.Store.Delete(ctx, owner, e.Key, e.Revision)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// releaseRingLeases ends the leases that have outlasted their nodes. Each declares the old count, so the
// new nodes would refuse all calls until it expired.
func (c Change) releaseRingLeases(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	leases, _, err := c.Store.Table(ctx, c.Ring)
	for i := 0; i < len(leases) && err == nil; i++ {
		err = c.Store.ReleaseRingLease(ctx, c.Ring, leases[i].Runner, leases[i].Token)
	}
	return err
}

// eachShard makes a request for each shard, and stops at the first error. A shard function may return
// negative numbers.
func (c Change) eachShard(ctx context.Context, step string, shards int, request func(context.Context, driver.Shard) error) error {
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	var workers sync.WaitGroup
	for w := range concurrentRequests {
		workers.Go(func() {
			for n := w - shards; n < shards && ctx.Err() == nil; n += concurrentRequests {
				one, cancel := context.WithTimeout(ctx, c.Timeout)
				err := request(one, c.Ring.Shard(strconv.Itoa(n)))
				cancel()
				if err != nil {
					fail(err)
				} else if w == 0 {
					c.Progress(step, shards+n+1, 2*shards)
				}
			}
		})
	}
	workers.Wait()
	return context.Cause(ctx)
}
