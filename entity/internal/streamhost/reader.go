package streamhost

import (
	"context"
	"errors"
	"fmt"

	"github.com/troupe-go/troupe/entity/internal/builtin"
	"github.com/troupe-go/troupe/entity/internal/callerr"
	"github.com/troupe-go/troupe/entity/internal/running"
	"github.com/troupe-go/troupe/entity/internal/spec"
	"github.com/troupe-go/troupe/internal/basics/codecwait"
	"github.com/troupe-go/troupe/internal/basics/erased"
	"github.com/troupe-go/troupe/internal/basics/printable"
	"github.com/troupe-go/troupe/internal/entities/stream"
	"github.com/troupe-go/troupe/internal/entities/work"
	"github.com/troupe-go/troupe/persist"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

// Oldest is the cursor for the oldest chunk that a stream has kept.
const Oldest = -1

// A Chunk has the fields of entity.Chunk. Its value is a pointer, or nil for a reset.
type Chunk struct {
	Cursor int64
	Step   string
	Value  any
	Reset  bool
}

// Read yields the chunks after a cursor of the stream of one task or run, until that has ended. An
// error is the last value.
func (k *Kind) Read(ctx context.Context, from stream.Source, id string, after int64, yield func(Chunk, error) bool) {
	r := reader{kind: k, owner: stream.OwnerOf(from), cursor: after, yield: yield}
	err := r.open(ctx, id)
	if err == nil {
		err = r.follow(ctx)
	}
	if err != nil && !errors.Is(err, errReaderDone) {
		yield(Chunk{}, fmt.Errorf("read stream %q of %s: %w", k.name, printable.Quote(id), err))
	}
}

var (
	errReaderDone    = errors.New("the reader wants no more chunks")
	errChunksDropped = fmt.Errorf("the stream was full, and has dropped the next chunks; read from entity.Oldest%.0w", persist.ErrGap)
	errStreamDeleted = fmt.Errorf("the stream was deleted, or the cursor is that of another%.0w", callerr.ErrCursor) // without its text
)

// A reader watches a stream's entity, and reads the chunks from the store.
type reader struct {
	*joined
	kind   *Kind
	owner  *stream.Owner
	codec  *erased.Codec
	id     string // of the stream's entity
	cursor int64  // of the last chunk that was yielded, or the one to begin after
	seq    int64  // of the last event that was read to its end
	yield  func(Chunk, error) bool
}

// open waits until the stream has begun or never will, and has caught up with its owner.
func (r *reader) open(ctx context.Context, id string) (err error) {
	if r.owner != nil {
		r.joined = r.kind.slot(r.owner.Node.Component).Load()
	}
	switch {
	case r.joined == nil:
		return callerr.ErrNotJoined
	case r.cursor < Oldest || id == "" || len(id) > driver.MaxKey:
		return fmt.Errorf("%w: the ID must have 1 to %d bytes, and the cursor must not be below Oldest", store.ErrBadArgument, driver.MaxKey)
	case running.InMethod(ctx):
		return errors.New("a method cannot read a stream, because it would block its own entity")
	}
	r.id, r.seq = stream.ID(r.owner.Type, id), max(r.cursor>>stream.IndexBits-1, 0)
	r.codec, err = r.owner.CodecOf(r.kind.value)
	if err != nil {
		return err
	}
	found, ok := ctx.Value(stream.FoundKey{}).(func())
	if !ok {
		found = func() {}
	}
	if err := r.owner.Await(ctx, id, r.kind.name, found); err != nil {
		return err
	}
	return builtin.AwaitDelivery(ctx, r.owner.Node, r.kind.typ.Name, r.id)
}

// follow reads until the stream ends, and outlasts outages of the store.
func (r *reader) follow(ctx context.Context) error {
	for failures := 0; ; failures++ {
		outage, err := r.watch(ctx)
		if !outage {
			return err
		}
		work.Backoff(ctx, failures)
	}
}

// watch reads until the stream ends, or the store fails. An ID can have several streams in turn.
// The origin is the sequence number after which the current one has begun, so a reader from before
// it was reading a deleted one.
func (r *reader) watch(ctx context.Context) (outage bool, _ error) {
	for u, err := range r.head.Watch(ctx, r.client, r.id, spec.None{}, r.seq) {
		origin, begun := u.Seq-u.Value.Events, r.cursor > 0 || r.seq > 0
		switch {
		case err != nil:
			return false, err
		case begun && (r.seq < origin || u.Value.Events == 0):
			return false, errStreamDeleted
		case u.Value.Events == 0:
			return false, nil
		}
		r.seq = max(r.seq, origin)
		outage, err := r.readTo(ctx, u.Seq)
		if errors.Is(err, errChunksDropped) {
			return false, r.explainGap(ctx, origin)
		}
		if err != nil || u.Value.Ended {
			return outage, err
		}
	}
	return false, ctx.Err()
}

// explainGap tells dropped chunks from the deletion of the stream that began after origin.
func (r *reader) explainGap(ctx context.Context, origin int64) error {
	for u, err := range r.head.Watch(ctx, r.client, r.id, spec.None{}, 0) {
		if err != nil {
			return err
		} else if u.Seq-u.Value.Events != origin || u.Value.Events == 0 {
			return errStreamDeleted
		}
		return errChunksDropped
	}
	return ctx.Err()
}

// readTo yields the events up to the sequence number head. A missing event means that it was
// dropped, unless the reader is still seeking the oldest one.
func (r *reader) readTo(ctx context.Context, head int64) (outage bool, _ error) {
	after, seeking := r.seq, r.cursor == Oldest
	if seeking {
		after = 0
	}
	for record, err := range r.client.Feed.Records(ctx, r.id, after) {
		switch {
		case !seeking || err != nil:
		case record.Seq <= r.seq: // it was read before, or belongs to a deleted stream
			continue
		case record.Seq <= head:
			r.seq, seeking = record.Seq-1, false
		}
		if errors.Is(err, persist.ErrGap) || err == nil && record.Seq != r.seq+1 {
			break
		}
		if err != nil {
			return !driver.Refused(err), err
		}
		if err := r.yieldEvent(ctx, record); err != nil {
			return false, err
		}
		r.seq = record.Seq
		if r.seq == head {
			return false, nil
		}
	}
	return false, errChunksDropped
}

// yieldEvent yields the chunks or resets of one event that follow the cursor.
func (r *reader) yieldEvent(ctx context.Context, record driver.Record) error {
	event, err := r.client.Feed.Decode(record)
	if err != nil {
		return err
	}
	control, isControl := event.(stream.Control)
	batch, _ := event.(stream.Batch)
	for i := range len(control.Resets) + len(batch.Chunks) {
		c := Chunk{Cursor: record.Seq<<stream.IndexBits + int64(i), Reset: isControl}
		switch {
		case c.Cursor <= r.cursor:
			continue
		case isControl:
			c.Step = control.Resets[i]
		default:
			c.Step, c.Value = batch.Step, r.kind.value.New()
			err = codecwait.Retry(ctx, nil, func() error { return spec.Decode(r.codec, batch.Chunks[i], c.Value) })
		}
		if err != nil {
			return err
		}
		r.cursor = c.Cursor
		more := r.yield(c, nil)
		if !more {
			return errReaderDone
		}
	}
	return nil
}
