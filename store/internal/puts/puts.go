// Package puts lets concurrent calls of driver.State.Put share a transaction.
package puts

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/troupe-go/troupe/internal/basics/batch"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

// A Put is one call.
type Put struct {
	Tenure driver.Ownership
	Key    string
	At     store.Revision
	Value  []byte
	Done   bool // set by the driver if it wrote revision At+1

	err error
}

// A Group batches the puts of one store.
type Group struct {
	active atomic.Int32
	queue  batch.Queue[*Put]
}

// New returns a Group. write receives puts with distinct keys, and may leave any of them undone.
func New(timeout time.Duration, write func(context.Context, []*Put) error) *Group {
	type address struct {
		shard driver.Shard
		key   string
	}
	g := new(Group)
	g.queue.Run = func(all []*Put) {
		seen := make(map[address]bool, len(all))
		var distinct []*Put
		for _, p := range all {
			if a := (address{p.Tenure.Shard, p.Key}); !seen[a] {
				seen[a], distinct = true, append(distinct, p)
			}
		}
		ctx, cancel := context.WithTimeout(context.Background(), timeout)
		defer cancel()
		err := write(ctx, distinct)
		for _, p := range distinct {
			p.err = err
		}
	}
	return g
}

// Do makes a put. It calls single if few others are active, or if the batch left the put undone;
// single therefore decides all refusals.
func (g *Group) Do(ctx context.Context, p Put, single func() (store.Revision, error)) (store.Revision, error) {
	const few = 2
	defer g.active.Add(-1)
	if g.active.Add(1) <= few {
		return single()
	}
	p.Value = slices.Clone(p.Value) // the caller may stop waiting
	if err := g.queue.Do(ctx, &p, len(p.Key)+len(p.Value)); err != nil {
		return 0, fmt.Errorf("%w: put to %v: %w", store.ErrUnknown, p.Tenure.Shard, err)
	}
	switch {
	case p.err != nil:
		return 0, p.err
	case p.Done:
		return p.At + 1, nil
	}
	return single()
}
