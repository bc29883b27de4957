package swarm

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/entities/index"
)

func (sim *simulation) view(ctx context.Context, a *app, o *op) error {
	k := &a.kinds[o.n%2]
	client, least := k.client, sim.floor(o.n, 0)
	for i := 0; i == 0 || o.kind == "cached" && i < 6; i++ {
		var shownHere int
		if o.kind == "cached" {
			time.Sleep(time.Duration(i) * 50 * time.Millisecond)
			client, least = k.client.WithMaxAge(maxAge), sim.floor(o.n, maxAge)
			sim.locked(func() { shownHere = a.cached[o.n] })
		}
		p, err := k.summary(ctx, client, idOf(o.n), entity.None{})
		if err != nil {
			return err
		}
		sim.observe(o.n, p.Len, p.Last, "a "+o.kind)
		// Under the exception of the guarantee "One cluster per name", a process cannot know what a second cluster has committed. It must
		// still show everything from before it lost the store.
		if p.Len < least {
			if at := a.leftBehindAt(); !at.IsZero() {
				least = min(least, sim.floor(o.n, time.Since(at)))
			}
		}
		if want := max(least, shownHere); p.Len < want {
			sim.failf("stale %s: a%d shows %d entries through node %d, after %d", o.kind, o.n, p.Len, a.index, want)
		}
		if o.kind == "cached" {
			sim.locked(func() { a.cached[o.n] = max(a.cached[o.n], p.Len) })
		}
	}
	return nil
}

func (sim *simulation) find(ctx context.Context, a *app, kind int) error {
	var least [accounts]int
	for at := range least {
		least[at] = sim.floor(at, 0)
	}
	entries, err := collect(a.kinds[kind].byBalance.Find(ctx, a.kinds[kind].client, entity.IndexQuery{}))
	for at := kind; err == nil && at < accounts; at += 2 {
		own := slices.DeleteFunc(slices.Clone(entries), func(e entity.IndexEntry[Summary]) bool { return e.ID != idOf(at) })
		// An entry that changes between two pages may appear again with a later value, or not at all.
		next := least[at]
		for _, e := range own {
			if e.Value.Len < next {
				sim.failf("stale index: a%d has had %d entries, and the index shows %v", at, least[at], own)
			}
			sim.observe(at, e.Value.Len, e.Value.Last, "an index")
			next = e.Value.Len + 1
		}
		if len(own) == 1 {
			continue
		}
		var now Summary
		now, err = a.kinds[kind].summary(ctx, a.kinds[kind].client, idOf(at), entity.None{})
		isOnePage := len(entries) < index.FirstPage
		if isOnePage || err == nil && now.Len == least[at] {
			sim.failf("stale index: a%d has not changed between pages, and the index shows %v", at, own)
		}
	}
	return err
}

func (sim *simulation) auditAt(ctx context.Context, a *app, at int) error {
	found, err := a.kinds[at%2].audit(ctx, a.kinds[at%2].client, idOf(at), entity.None{})
	if err != nil {
		return err
	}
	sim.count("audits")
	balance, names, owners := 0, []string(nil), map[string]bool{}
	for at, p := range found.Accounts {
		sim.observe(at, p.Len, p.Last, "an audit")
		balance += p.Balance
		if p.Name != "" {
			names = append(names, fmt.Sprint(idOf(at), p))
			owners[fmt.Sprint(at%2, p.Name)] = true
		}
	}
	slices.Sort(names)
	slices.Sort(found.Names)
	slices.Sort(found.Taken)
	switch {
	case balance != 0:
		sim.failf("balance: an audit sums to %d: %v", balance, found.Accounts)
	case len(owners) != len(names):
		sim.failf("unique: %v", names)
	case !slices.Equal(names, found.Names) || !slices.Equal(found.Seats, found.Taken):
		sim.failf("index: under all locks the states have %v %v, and the indexes %v %v", names, found.Seats, found.Names, found.Taken)
	}
	return nil
}

func (sim *simulation) viewTicket(ctx context.Context, a *app, n int) error {
	var changed time.Time
	sim.locked(func() { changed = sim.seats[n] })
	t, err := a.ticket(ctx, a.ticketClient, fmt.Sprint("t", n), entity.None{})
	if err == nil {
		sim.observeTicket(n, t.Changed)
	} else if errors.Is(err, entity.ErrNotFound) && n < 2 && time.Since(changed) < expiry {
		sim.failf("early expiry: t%d is gone %v after a change", n, time.Since(changed))
	}
	return err
}
