package index

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/troupe-go/troupe/internal/basics/codecwait"
	"github.com/troupe-go/troupe/internal/basics/sorting"
	"github.com/troupe-go/troupe/internal/basics/timing"
	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/internal/storage/paging"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

const (
	rewritesAtOnce = 64
	rowsAtOnce     = 250
	loadsAtOnce    = 25 // each may return megabytes

	// A busy entity delays its page only briefly, and gets more time once all others are done.
	firstRewriteTimeout = 10 * time.Second
	laterRewriteTimeout = 2 * time.Minute
	inspectAfter        = 2 * time.Second
)

// Entities reaches the entities of a type.
type Entities struct {
	// Rewrite has one write all its entries in an index; see [Commands.Rewrite].
	Rewrite func(ctx context.Context, index, id string) (reason string, err error)
	// Peek is engine.Journal.Peek.
	Peek func(ctx context.Context, id string) (state any, seq int64, err error)
}

// A pass does the work of a build, one page at a time.
type pass struct {
	db       store.Store
	ring     driver.TypeID
	of       *Definition
	commands *Commands
}

// advance rewrites the next page. It keeps its place if too many entities do not answer, as in an outage.
func (p pass) advance(ctx context.Context, from progress) (progress, error) {
	next, err := p.next(ctx, from)
	if err != nil {
		return from, err
	}
	to := from.after(next, p.visitAll(ctx, next.ids, from.Phase), time.Now())
	pending := without(to.Failures, failure.isConfirmed)
	if fits(pending) {
		return to, ctx.Err()
	}
	earlier := idsOf(without(from.Failures, failure.isConfirmed)) // those that answer now make room
	from.replaceFailures(earlier, p.visitAll(ctx, earlier, from.Phase))
	from.Stalled = fmt.Sprintf("it waits for %d entities, such as %v", len(pending), pending[0])
	return from, ctx.Err()
}

func (p pass) next(ctx context.Context, from progress) (next page, err error) {
	ctx, cancel := context.WithTimeout(ctx, 6*storeTimeout) // for several requests
	defer cancel()
	switch from.Phase {
	case phaseRows:
		return p.orphans(ctx, from)
	case phaseEntities:
		next.ids, next.entity, err = paging.ListIDs(ctx, p.db, p.ring, from.Entity, driver.MaxPage)
	case phaseFailures, phaseReady:
		next.ids = idsOf(from.Failures)
	default:
		err = fmt.Errorf("the phase %.40q is unknown", from.Phase)
	}
	return next, err
}

// orphans returns the entities that have one of the next rows and do not exist. Each of the others is listed in
// the next phase, or removes its rows when it is deleted.
func (p pass) orphans(ctx context.Context, from progress) (next page, err error) {
	selected := driver.IndexRange{Index: p.of.storedName(), From: string(from.Key), To: beyondParts, After: from.Entity, Limit: rowsAtOnce}
	rows, err := p.db.IndexRows(ctx, p.ring, selected)
	if err != nil {
		return next, err
	}
	if len(rows) == rowsAtOnce {
		next.key, next.entity = rows[len(rows)-1].Key, rows[len(rows)-1].Entity
	}
	for some := range slices.Chunk(rows, loadsAtOnce) {
		queries := make([]driver.Query, len(some))
		for i, row := range some {
			queries[i] = driver.Query{Entity: row.Entity, Limit: 1, Snapshot: true}
		}
		found, err := p.db.Load(ctx, p.ring, queries)
		if err != nil {
			return next, err
		}
		for i := range found {
			if found[i].Head == found[i].Snapshot.Origin {
				next.ids = append(next.ids, idOf(some[i]))
			}
		}
	}
	sorting.Ascending(next.ids)
	next.ids = slices.Compact(next.ids)
	return next, nil
}

func (p pass) visitAll(ctx context.Context, ids []string, in phase) []failure {
	timeout := firstRewriteTimeout
	if in == phaseFailures {
		timeout = laterRewriteTimeout
	}
	all := make([]failure, len(ids))
	slots := make(chan struct{}, rewritesAtOnce)
	var calls sync.WaitGroup
	for i, id := range ids {
		slots <- struct{}{}
		calls.Go(func() {
			defer func() { <-slots }()
			ctx, cancel := context.WithTimeout(ctx, timeout)
			defer cancel()
			all[i] = newFailure(id, p.visit(ctx, id, in == phaseReady))
		})
	}
	calls.Wait()
	return without(all, func(f failure) bool { return f.Reason == "" })
}

// visit brings an entity's entries up to date, and returns the reason of a failure or "". Only the stored data can
// tell whether an error is the entity's fault.
func (p pass) visit(ctx context.Context, id string, onlyIfOutdated bool) string {
	if onlyIfOutdated {
		reason, err := p.commands.inspect(ctx, p.of, id)
		if err == nil {
			return reason
		}
	}
	var pending string
	for patience := inspectAfter; ; patience = timing.Double(patience, laterRewriteTimeout) {
		call, cancel := context.WithTimeout(ctx, patience)
		reason, failed := p.commands.entities.Rewrite(call, p.of.storedName(), id)
		cancel()
		if failed == nil {
			return reason
		}
		reason, err := p.commands.inspect(ctx, p.of, id)
		switch {
		case err == nil:
			return reason
		case codecwait.Is(err) || codecwait.Is(failed):
			pending = codecReason
		case pending == "":
			pending = fmt.Sprintf("%s (%v)", pendingReason, failed)
		}
		if elapsed := wake.Sleep(ctx, patience/32); !elapsed {
			return pending
		}
	}
}
