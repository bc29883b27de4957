package engine

import (
	"cmp"
	"strings"

	"github.com/troupe-go/troupe/internal/basics/erased"
	"github.com/troupe-go/troupe/internal/entities/inbox"
	"github.com/troupe-go/troupe/store/driver"
)

// Deleted is the event that stands for an entity's deletion.
type Deleted struct{}

const defaultKeptChanges = 20

// recordChange stores the command's state or deletion as an event too; see [Options.Changes].
func (tx *Tx) recordChange() {
	if !tx.model.Changes {
		if tx.deleted && !strings.HasPrefix(tx.model.Name, inbox.TaskPrefix) { // an application's type may once have had it
			tx.write.Prune = tx.image.seq
		}
		return
	}
	r := tx.write.Snapshot.Record
	if keep := int64(cmp.Or(tx.model.KeepEvents, defaultKeptChanges)); tx.deleted {
		r, tx.write.Prune = newRecord(r.Seq, tombstone, nil), r.Seq-1
	} else if r.Seq%keep == 0 { // most commits then delete nothing
		tx.write.Prune = r.Seq - keep
	}
	tx.write.Events = append(tx.write.Events, r)
}

// decodeChange decodes an event, or a state or deletion that was stored as one.
func (m *model) decodeChange(r driver.Record) (any, error) {
	if m.Apply != nil && r.Name != tombstone {
		event, _, err := m.decodeEvent(r, nil)
		return event, err
	}
	state, err := m.decodeState(r)
	switch {
	case err != nil:
		return nil, err
	case r.Name == tombstone:
		return Deleted{}, nil
	}
	return erased.Elem(state), nil
}
