// Package fence guards access to stored state: by the epoch of a shard's owner, and by the shard
// count and function under which the state was written.
package fence

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/troupe-go/troupe/internal/basics/extension"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

// A tenure is this node's ownership of one shard as the store knows it. It is
// claimed before anything is read in its name, once, and is over for good as soon
// as the store has refused it. Any goroutine may use it.
type Fence struct {
	driver.Ownership
	Store  driver.State
	layout *Layout
	denied func(highest driver.Epoch) // is called once

	claiming chan struct{} // has one place, for who asks the store
	claimed  atomic.Bool
	over     atomic.Pointer[error] // how the store refused it
}

// Owned implements [driver.Owner].
func (t *Fence) Owned() driver.Ownership { return t.Ownership }

// Claim makes the tenure the newest in the store, unless that was done before.
func (t *Fence) Claim(ctx context.Context) error {
	if over := t.over.Load(); over != nil {
		return *over
	}
	if t.claimed.Load() {
		return nil
	}
	steps := t.layout.steps.Load()
	err := t.claim(ctx)
	if hasAdvanced := t.layout.steps.Load() != steps; err != nil && ctx.Err() != nil && hasAdvanced {
		return fmt.Errorf("%w%.0w", err, extension.ErrUnfinished)
	}
	return err
}

func (t *Fence) claim(ctx context.Context) error {
	select {
	case t.claiming <- struct{}{}:
	case <-ctx.Done():
		return fmt.Errorf("%w: wait for the claim of shard %v: %w", store.ErrUnknown, t.Shard, ctx.Err())
	}
	defer func() { <-t.claiming }()
	if t.claimed.Load() {
		return nil
	}
	if err := t.layout.Record(ctx, t.Epoch.Term); err != nil {
		return err
	}
	if err := t.Check(t.Store.Claim(ctx, t.Ownership)); err != nil {
		return fmt.Errorf("claim: %w", err)
	}
	t.claimed.Store(true)
	return nil
}

// Check passes on what the store has answered. The refusal of the tenure ends it.
func (t *Fence) Check(err error) error {
	if !errors.Is(err, store.ErrStaleEpoch) || !t.over.CompareAndSwap(nil, &err) {
		return err
	}
	highest := t.Epoch
	if stale, ok := errors.AsType[*driver.StaleEpochError](err); ok {
		highest = stale.Highest
	}
	t.denied(highest)
	return err
}

// StoreTimeout bounds one background request to the store.
const StoreTimeout = 5 * time.Second

// New returns an unclaimed fence. denied is called once, if the store knows a newer owner.
func New(l *Layout, shard string, epoch driver.Epoch, denied func(highest driver.Epoch)) *Fence {
	return &Fence{
		Ownership: driver.Ownership{Shard: l.ring.Shard(shard), Epoch: epoch},
		Store:     l.in, layout: l, denied: denied, claiming: make(chan struct{}, 1),
	}
}
