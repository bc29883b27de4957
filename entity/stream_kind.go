package entity

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/internal/basics/erased"
	"github.com/troupe-go/troupe/internal/basics/printable"
	"github.com/troupe-go/troupe/internal/entities/engine"
	"github.com/troupe-go/troupe/internal/entities/stream"
	"github.com/troupe-go/troupe/internal/entities/work"
	"github.com/troupe-go/troupe/internal/storage/shardlayout"
	"github.com/troupe-go/troupe/persist"
)

// A streamKind is a [Stream] of any type. Its values are pointers.
type streamKind struct {
	name  string
	value erased.Type
	keep  time.Duration // after the end of a task
	err   error

	typ     *Type[stream.State]
	control opFunc[stream.State, stream.Control, None]
	append  opFunc[stream.State, stream.Batch, None]
	head    ViewOp[stream.State, None, stream.Head]
}

func declareStream(name string, value erased.Type, options []Option) streamCore {
	s := apply(options)
	k := &streamKind{name: name, value: value, keep: *cmp.Or(s.expire, new(time.Hour))}
	s.Purge = false // which Expire has set
	if k.keep <= 0 || s != (settings{Options: s.Options, expire: s.expire}) || !s.forTask() || s.Codec != nil {
		k.err = errors.New("a stream's only option is Expire, which must be positive")
	}
	if !validTaskName(name) {
		k.err = errors.New("a stream's name has 1 to 100 letters, digits, - _ and dots")
	}
	k.typ = EventSourced(stream.TypePrefix+name, (*stream.State).Apply, Event[stream.Control]("control"), Event[stream.Batch]("chunks"), Purge())
	k.control = declare(k.typ, stream.ControlMethod, false, k.takeControl)
	k.append = declare(k.typ, "append", false, k.takeBatch)
	k.head = View(k.typ, "head", func(s *stream.State, _ None) (stream.Head, error) { return s.Head, nil })
	return k
}

func (k *streamKind) takeControl(_ *stream.State, c Ctx, control stream.Control) (None, error) {
	if control.Delete {
		c.Delete()
		return None{}, nil
	}
	c.Emit(control)
	if control.Expire {
		bind(c, k.control, stream.Control{Delete: true}).remind(c.call, "expire", deliver.After(k.keep), false)
	}
	return None{}, nil
}

func (k *streamKind) takeBatch(s *stream.State, c Ctx, b stream.Batch) (None, error) {
	var drop stream.Drop
	fresh, err := s.Admit(&b)
	if errors.Is(err, stream.ErrFull) {
		fresh = true
		drop, err = k.findRoom(c, s, &b)
	}
	if err != nil {
		return None{}, engine.Unrecorded{Err: err}
	}
	engine.TxOf(c).Repeatable()
	if fresh {
		c.Emit(b)
	}
	if drop.Through > 0 { // from here on only the snapshot has the state
		s.Bytes, s.Dropped = s.Bytes-drop.Bytes, drop.Through
		engine.TxOf(c).Prune(drop.Through)
	}
	return None{}, nil
}

// findRoom reads a full stream's oldest events, and returns those to drop for a batch.
func (k *streamKind) findRoom(c Ctx, s *stream.State, b *stream.Batch) (stream.Drop, error) {
	joined := k.slot(c.call.site.component).Load()
	if joined == nil {
		return stream.Drop{}, fmt.Errorf("%w: stream %s", ErrNotJoined, k.name)
	}
	drop, err := s.PlanDrop(b, c.Seq(), func(yield func(int64, any) bool) error {
		feed := joined.client.feed
		for record, err := range feed.Records(c, c.ID(), s.Dropped) {
			var event any
			if err == nil {
				event, err = feed.Decode(record)
			}
			if err != nil || !yield(record.Seq, event) {
				return err
			}
		}
		return nil
	})
	if errors.Is(err, persist.ErrGap) { // the database was restored
		s.Dropped = 0
	}
	return drop, err
}

// A joinedStream is a stream on one node.
type joinedStream struct {
	client *Client[stream.State]
	head   ViewOp[stream.State, None, stream.Head]
}

type streamKey string

func (k *streamKind) slot(all components) *atomic.Pointer[joinedStream] {
	return all(streamKey(k.name), func() any { return new(atomic.Pointer[joinedStream]) }).(*atomic.Pointer[joinedStream])
}

func (k *streamKind) join(n *troupe.Node, sharding []Sharding) error {
	sharding = ownSharding(sharding)
	sharding[0].Idle = cmp.Or(sharding[0].Idle, taskIdle)
	shardlayout.SetDefault(n.Component, stream.TypePrefix+k.name, taskShards)
	return k.start(n, func() (*Client[stream.State], error) { return k.typ.Join(n, sharding...) })
}

func (k *streamKind) in(s *Sandbox) error {
	return k.start(s.node, func() (*Client[stream.State], error) { return k.typ.In(s) })
}

func (k *streamKind) start(n work.Node, join func() (*Client[stream.State], error)) error {
	if k.err != nil || n.Store() == nil {
		return fmt.Errorf("stream %q: %w", k.name, cmp.Or[error](k.err, deliver.ErrNoInbox))
	}
	c, err := join()
	if err != nil {
		return fmt.Errorf("stream %q: %w", k.name, err)
	}
	stream.AppenderOf(n.Component, k.name).Store(new(stream.Appender(func(ctx context.Context, id string, b stream.Batch) error {
		_, err := k.append(ctx, c, id, b)
		return err
	})))
	k.slot(n.Component).Store(&joinedStream{c, k.head})
	return nil
}

func (k *streamKind) write(ctx context.Context, value any) error {
	out := stream.OutputOf(ctx)
	switch {
	case out == nil:
		return Permanent(fmt.Errorf("stream %q: Write needs the context of a task or of workflow.Step", k.name))
	case ctx.Err() != nil:
		return ctx.Err()
	}
	joined := work.AwaitJoin(ctx, k.slot)
	if joined == nil {
		return fmt.Errorf("%w: stream %s", ErrNotJoined, k.name)
	}
	data, err := chunkEncoder{k.name, k.value, out}.await(ctx, value)
	if err != nil {
		return fmt.Errorf("stream %q: %w", k.name, err)
	}
	return out.Write(ctx, k.name, data)
}

func (k *streamKind) read(ctx context.Context, from StreamSource, id string, after int64, yield func(Chunk[any], error) bool) {
	r := streamReader{kind: k, owner: stream.OwnerOf(from), cursor: after, yield: yield}
	err := r.open(ctx, id)
	if err == nil {
		err = r.follow(ctx)
	}
	if err != nil && !errors.Is(err, errReaderDone) {
		yield(Chunk[any]{}, fmt.Errorf("read stream %q of %s: %w", k.name, printable.Quote(id), err))
	}
}
