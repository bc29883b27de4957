package persist

import (
	"context"
	"iter"

	"github.com/troupe-go/troupe/internal/entities/engine"
	"github.com/troupe-go/troupe/store/driver"
)

// A Feed reads the committed events of one type. Package projection builds on it.
type Feed engine.Feed

// A Head is an entity's latest committed sequence number.
type Head struct {
	Seq     int64
	Deleted bool // it is that of a deletion
}

// Deleted is the event that stands for an entity's deletion.
type Deleted struct{}

func exported(event any, err error) (any, error) {
	if _, deleted := event.(engine.Deleted); deleted {
		return Deleted{}, err
	}
	return event, err
}

// Ring returns the address of the type in the store.
func (f *Feed) Ring() driver.TypeID { return (*engine.Feed)(f).Ring() }

// Prunes reports whether the model deletes old events; see [Options].
func (f *Feed) Prunes() bool { return (*engine.Feed)(f).Prunes() }

// Decode verifies, decodes and upcasts a stored event. A panic becomes an error.
func (f *Feed) Decode(r driver.Record) (event any, err error) {
	return exported((*engine.Feed)(f).Decode(r))
}

// Records returns an entity's stored events after a sequence number. It ends at the first error.
// After 0 it starts at the oldest one. Otherwise it skips none, and ends with [ErrGap] instead.
func (f *Feed) Records(ctx context.Context, id string, after int64) iter.Seq2[driver.Record, error] {
	return (*engine.Feed)(f).Records(ctx, id, after)
}

// Watch calls notify after each commit on this node, with the shard that got each write's events.
// notify must not block or change the slice.
func (f *Feed) Watch(notify func(shards []string)) { (*engine.Feed)(f).Watch(notify) }
