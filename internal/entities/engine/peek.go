package engine

import (
	"cmp"
	"context"
	"fmt"

	"github.com/troupe-go/troupe/internal/basics/codecwait"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

// Peek reads an entity's committed state, or nil, without taking its ownership.
func (j *Journal) Peek(ctx context.Context, id string) (state any, seq int64, err error) {
	return j.PeekAt(ctx, id, 0)
}

// PeekAt is Peek as of a sequence number, unless that is 0.
func (j *Journal) PeekAt(ctx context.Context, id string, at int64) (state any, seq int64, err error) {
	page, err := j.loadOne(ctx, driver.Query{Entity: store.EntityKey(id), Limit: driver.MaxPage, Snapshot: true})
	if err == nil && at != 0 {
		err = j.model.checkKept(&page, at)
	}
	if err != nil {
		return nil, 0, err
	}
	return j.replayTo(ctx, id, page, cmp.Or(at, page.Head))
}

// replayTo returns an entity's state at a sequence number, given the first page of its history.
func (j *Journal) replayTo(ctx context.Context, id string, page driver.History, last int64) (state any, seq int64, err error) {
	r, snapshot := newRecovery(j.model), page.Snapshot
	r.from, r.seq = &stream{entity: store.EntityKey(id)}, snapshot.Seq
	if 0 < r.seq && r.seq <= last {
		r.state, err = j.model.decodeState(snapshot.Record)
	}
	switch {
	case err != nil && (j.model.Apply == nil || codecwait.Is(err)):
		return nil, last, r.unreadable(r.seq, err)
	case err != nil || r.seq > last: // as in a recovery, the events replace the snapshot
		r.state, r.seq, page.Events = j.model.State.New(), snapshot.Origin, nil
	}
	for ; r.seq < last; page.Events = nil {
		if len(page.Events) == 0 {
			page, err = j.loadOne(ctx, driver.Query{Entity: r.from.entity, After: r.seq, Limit: driver.MaxPage})
		}
		follows := len(page.Events) > 0 && page.Events[0].Seq == r.seq+1
		switch {
		case err != nil:
			return nil, 0, err
		case !follows && last < snapshot.Seq:
			return nil, 0, fmt.Errorf("%w: the oldest state that can be read is at %d", ErrGap, snapshot.Seq)
		case len(page.Events) == 0:
			return nil, last, r.unreadable(r.seq+1, fmt.Errorf("events up to %d are missing", last))
		}
		if err := r.apply(page.Events[:min(int64(len(page.Events)), last-r.seq)]); err != nil {
			return nil, last, r.unreadable(r.seq+1, err)
		}
	}
	if r.seq == snapshot.Origin {
		return nil, r.seq, nil
	}
	return r.state, r.seq, nil
}

func (j *Journal) loadOne(ctx context.Context, q driver.Query) (driver.History, error) {
	pages, err := j.db.Load(ctx, j.ring, []driver.Query{q})
	if err != nil {
		return driver.History{}, err
	}
	return pages[0], nil
}

// checkKept refuses a sequence number whose state cannot follow from an entity's records.
func (m *model) checkKept(h *driver.History, at int64) error {
	switch {
	case at > h.Head:
		return fmt.Errorf("%w: the entity is only at sequence number %d", store.ErrBadArgument, h.Head)
	case at <= h.Snapshot.Origin:
		return fmt.Errorf("%w: the entity was deleted or did not exist at %d", ErrGap, h.Snapshot.Origin)
	case at < h.Head && m.Apply == nil:
		return fmt.Errorf("%w: only an event-sourced type has earlier states", store.ErrBadArgument)
	}
	return nil
}
