package index

import (
	"context"
	"sync/atomic"

	"github.com/troupe-go/troupe/store/driver"
)

// A Guard keeps a host from changing entities while an index that it lacks counts as ready. One check is
// enough, because no build advances while such a host is a member.
type Guard struct {
	catalog  catalog
	declared []*Definition
	turn     chan struct{}                         // a semaphore
	removals atomic.Pointer[[]driver.IndexEntries] // nil until the check has succeeded
}

// Before returns an owner whose claim follows the check.
func (g *Guard) Before(owner driver.Owner) driver.Owner {
	if g.removals.Load() != nil {
		return owner
	}
	return guardedOwner{owner, g}
}

// Removals returns the entries of a deletion. They cover the indexes that this host lacks too, so that no
// data of a deleted entity stays there. The caller must not modify them.
func (g *Guard) Removals() []driver.IndexEntries { return *g.removals.Load() }

type guardedOwner struct {
	driver.Owner
	guard *Guard
}

func (o guardedOwner) Claim(ctx context.Context) error {
	err := o.guard.checkOnce(ctx)
	if err != nil {
		return err
	}
	return o.Owner.Claim(ctx)
}

func (g *Guard) checkOnce(ctx context.Context) error {
	select {
	case g.turn <- struct{}{}:
		defer func() { <-g.turn }()
	case <-ctx.Done():
		return ctx.Err()
	}
	if g.removals.Load() != nil {
		return nil
	}
	return g.check(ctx)
}

func (g *Guard) check(ctx context.Context) error {
	all, err := g.catalog.list(ctx)
	if err != nil {
		return err
	}
	var removals []driver.IndexEntries
	for _, d := range g.declared {
		removals = append(removals, driver.IndexEntries{Index: d.storedName()})
	}
	for _, s := range all {
		change := (*record).reset
		switch d := find(g.declared, s.name); {
		case d == nil:
			removals = append(removals, driver.IndexEntries{Index: s.name})
		case d.Unique == s.Unique || s.becomesUnique(d):
			continue
		case s.built:
			change = (*record).dropUnique
		}
		err = g.catalog.update(ctx, s.name, change)
		if err != nil {
			return err
		}
	}
	g.removals.Store(&removals)
	return nil
}
