package engine

import (
	"context"
	"fmt"

	"github.com/troupe-go/troupe/store"
)

// Peek reads an entity's committed state, or nil, without taking its ownership.
func (j *Journal) Peek(ctx context.Context, id string) (state any, seq int64, err error) {
	r := newRecovery(j.model)
	q := store.Query{Entity: store.EntityKey(id), Limit: store.MaxPage, Snapshot: true}
	for head := int64(-1); head < 0 || r.seq < head; q.After, q.Snapshot = r.seq, false {
		pages, err := j.db.Load(ctx, j.ring, []store.Query{q})
		if err != nil {
			return nil, 0, err
		}
		page := pages[0]
		if q.Snapshot {
			head, r.origin, r.seq = page.Head, page.Snapshot.Origin, page.Snapshot.Seq
		}
		if page.Snapshot.Seq > 0 {
			if r.state, err = j.model.decodeState(page.Snapshot.Record); err != nil && j.model.Apply != nil {
				r.state, r.seq = j.model.State.New(), r.origin // as in a recovery, the events replace the snapshot
				continue
			}
		}
		if err == nil && r.seq < head && len(page.Events) == 0 {
			err = fmt.Errorf("events up to %d are missing", head)
		} else if err == nil && r.seq < head {
			err = r.apply(page.Events)
		}
		if err != nil {
			return nil, head, j.model.Unreadable(BadRecord{Type: j.model.Name, ID: q.Entity, Seq: r.seq + 1, Err: err})
		}
	}
	if r.seq == r.origin {
		return nil, r.seq, nil
	}
	return r.state, r.seq, nil
}
