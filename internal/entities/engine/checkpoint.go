package engine

import (
	"cmp"
	"reflect"
	"time"

	"github.com/troupe-go/troupe/internal/basics/errtree"
	"github.com/troupe-go/troupe/store/driver"
)

const (
	minRenewal    = 2 << 10 // bytes of events
	maxCheckpoint = 4 << 20
)

// A checkpoint rebuilds an event-sourced state without the store, because Apply cannot be undone. It has all
// applied changes, and none that may still be undone.
type checkpoint struct {
	snapshot *driver.Snapshot // nil for the start of the journal
	events   []driver.Record
	seq      int64 // of the last record; a load may have read those of a chain before they are applied
	bytes    int   // of the events since the snapshot, kept or not
	renewAt  int   // the bytes at which a copy of the state is tried
	complete bool  // otherwise it has no records, and only counts
}

func emptyAt(seq int64) *driver.Snapshot {
	return &driver.Snapshot{Record: newRecord(seq, tombstone, nil)}
}

// add takes the records of a change. c and s may be nil.
func (c *checkpoint) add(s *driver.Snapshot, events []driver.Record) {
	if c == nil {
		return
	}
	if s != nil {
		*c = checkpoint{snapshot: s, seq: s.Seq, renewAt: len(s.Data) + minRenewal, complete: true}
	}
	for _, e := range events {
		if e.Seq > c.seq {
			c.events, c.seq, c.bytes = append(c.events, e), e.Seq, c.bytes+rowCost+len(e.Data)
		}
	}
	if !c.complete || c.bytes > maxCheckpoint {
		c.snapshot, c.events, c.complete = nil, nil, false
	}
}

// renew replaces the events with a copy of the state once they outweigh it, so a command's average cost does not
// grow with the state.
func (c *checkpoint) renew(m *model, im *image) {
	if c.bytes < c.renewAt {
		return
	}
	c.renewAt = 2*c.bytes + minRenewal
	if im.seq == im.origin {
		c.add(emptyAt(im.seq), nil)
	} else if copied, err := m.exactCopy(im); err == nil {
		c.add(copied, nil)
	}
}

// exactCopy returns nil unless the state is known to survive its codec.
func (m *model) exactCopy(im *image) (_ *driver.Snapshot, err error) {
	defer errtree.Catch(&err)
	if m.state == nil || mayAlias(m.State.Type, map[reflect.Type]bool{}) {
		return nil, nil
	}
	data, err := m.encodeState(im.state)
	if err != nil {
		return nil, err
	}
	record := newRecord(im.seq, m.StateName, data)
	decoded, err := m.decodeState(record)
	if err != nil || !reflect.DeepEqual(decoded, im.state) {
		return nil, err
	}
	return &driver.Snapshot{Record: record}, nil
}

// mayAlias reports whether a type can have two pointers to one value, which an equal copy would separate.
func mayAlias(t reflect.Type, seen map[reflect.Type]bool) (may bool) {
	if seen[t] || t == reflect.TypeFor[time.Time]() {
		return false
	}
	seen[t] = true
	switch t.Kind() {
	case reflect.Struct:
		for field := range t.Fields() {
			may = may || mayAlias(field.Type, seen)
		}
		return may
	case reflect.Slice, reflect.Array, reflect.Map:
		return mayAlias(t.Elem(), seen)
	default:
		return t.Kind() == reflect.Pointer || t.Kind() == reflect.Interface
	}
}

// advance applies records that are in memory. s may be nil.
func (r *recovery) advance(s *driver.Snapshot, events []driver.Record) (err error) {
	if s != nil {
		r.seq = s.Seq
		r.state, err = r.model.decodeState(s.Record)
	}
	for len(events) > 0 && events[0].Seq <= r.seq {
		events = events[1:]
	}
	return cmp.Or(err, r.apply(events))
}
