package entity

import (
	"context"
	"errors"
	"fmt"

	"github.com/troupe-go/troupe/internal/basics/codecwait"
	"github.com/troupe-go/troupe/internal/basics/erased"
	"github.com/troupe-go/troupe/internal/entities/inbox"
	"github.com/troupe-go/troupe/internal/entities/stream"
	"github.com/troupe-go/troupe/internal/entities/work"
	"github.com/troupe-go/troupe/persist"
	"github.com/troupe-go/troupe/shard"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

var (
	errReaderDone    = errors.New("the reader wants no more chunks")
	errChunksDropped = fmt.Errorf("the stream was full, and has dropped the next chunks; read from entity.Oldest%.0w", ErrGap)
	errStreamDeleted = fmt.Errorf("the stream was deleted, or the cursor is that of another%.0w", ErrCursor) // without its text
)

// A streamReader watches a stream's entity, and reads the chunks from the store.
type streamReader struct {
	*joinedStream
	kind   *streamKind
	owner  *stream.Owner
	codec  *erased.Codec
	id     string // of the stream's entity
	cursor int64
	seq    int64 // of the last event that was read to its end
	yield  func(Chunk[any], error) bool
}

// open waits until the stream has begun or never will, and has caught up with its owner.
func (r *streamReader) open(ctx context.Context, id string) (err error) {
	if r.owner != nil {
		r.joinedStream = r.kind.slot(r.owner.Node.Component).Load()
	}
	switch {
	case r.joinedStream == nil:
		return ErrNotJoined
	case r.cursor < Oldest || id == "" || len(id) > driver.MaxKey:
		return fmt.Errorf("%w: the ID must have 1 to %d bytes, and the cursor must not be below Oldest", store.ErrBadArgument, driver.MaxKey)
	case inMethod(ctx):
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
	return awaitDelivery(ctx, r.owner.Node, r.kind.typ.name, r.id)
}

func awaitDelivery(ctx context.Context, n work.Node, typ, id string) error {
	stopped, err := inbox.Of(n).AwaitDelivery(ctx, typ, id)
	if stopped {
		return shard.ErrEnded
	}
	return err
}

func (r *streamReader) follow(ctx context.Context) error {
	for failures := 0; ; failures++ {
		outage, err := r.watch(ctx)
		if !outage {
			return err
		}
		work.Backoff(ctx, failures)
	}
}

// watch reads until the stream ends, or the store fails.
func (r *streamReader) watch(ctx context.Context) (outage bool, _ error) {
	for u, err := range r.head.Watch(ctx, r.client, r.id, None{}, r.seq) {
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
func (r *streamReader) explainGap(ctx context.Context, origin int64) error {
	for u, err := range r.head.Watch(ctx, r.client, r.id, None{}, 0) {
		if err != nil {
			return err
		} else if u.Seq-u.Value.Events != origin || u.Value.Events == 0 {
			return errStreamDeleted
		}
		return errChunksDropped
	}
	return ctx.Err()
}

func (r *streamReader) readTo(ctx context.Context, head int64) (outage bool, _ error) {
	after, seeking := r.seq, r.cursor == Oldest
	if seeking {
		after = 0
	}
	for record, err := range r.client.feed.Records(ctx, r.id, after) {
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

func (r *streamReader) yieldEvent(ctx context.Context, record driver.Record) error {
	event, err := r.client.feed.Decode(record)
	if err != nil {
		return err
	}
	control, isControl := event.(stream.Control)
	batch, _ := event.(stream.Batch)
	for i := range len(control.Resets) + len(batch.Chunks) {
		c := Chunk[any]{Cursor: record.Seq<<stream.IndexBits + int64(i), Reset: isControl}
		switch {
		case c.Cursor <= r.cursor:
			continue
		case isControl:
			c.Step = control.Resets[i]
		default:
			c.Step, c.Value = batch.Step, r.kind.value.New()
			err = codecwait.Retry(ctx, nil, func() error { return decodes(r.codec, batch.Chunks[i], c.Value) })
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
