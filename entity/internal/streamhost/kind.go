package streamhost

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/entity/internal/builtin"
	"github.com/troupe-go/troupe/entity/internal/callerr"
	message "github.com/troupe-go/troupe/entity/internal/entity"
	"github.com/troupe-go/troupe/entity/internal/hosting"
	"github.com/troupe-go/troupe/entity/internal/running"
	"github.com/troupe-go/troupe/entity/internal/sandbox"
	"github.com/troupe-go/troupe/entity/internal/send"
	"github.com/troupe-go/troupe/entity/internal/spec"
	"github.com/troupe-go/troupe/internal/basics/erased"
	"github.com/troupe-go/troupe/internal/entities/engine"
	"github.com/troupe-go/troupe/internal/entities/stream"
	"github.com/troupe-go/troupe/internal/entities/work"
	"github.com/troupe-go/troupe/internal/storage/shardlayout"
	"github.com/troupe-go/troupe/persist"
)

// A Kind is the declaration of a stream. It is immutable, and belongs to no node.
type Kind struct {
	name  string
	value erased.Type   // of a chunk
	keep  time.Duration // how long the stream of a task stays after that has ended
	err   error         // of the declaration

	typ     *spec.Type
	control builtin.Op[stream.Control, spec.None]
	append  builtin.Op[stream.Batch, spec.None]
	head    builtin.Op[spec.None, stream.Head]
}

// Declare returns a kind of stream. [Kind.Join] reports any error in it.
func Declare(name string, value erased.Type, s spec.Settings) *Kind {
	k := &Kind{name: name, value: value, keep: *cmp.Or(s.Expire, new(time.Hour))}
	s.Purge = false // which the option Expire has set
	if k.keep <= 0 || s != (spec.Settings{Options: s.Options, Expire: s.Expire}) || !s.IsForWork() || s.Codec != nil {
		k.err = errors.New("a stream's only option is Expire, which must be positive")
	}
	if !message.IsValidName(name) {
		k.err = errors.New("a stream's name has 1 to 100 letters, digits, - _ and dots")
	}
	k.typ = builtin.Stored[stream.State](stream.TypePrefix+name, builtin.Purge, func(s *spec.Settings) {
		s.Formats = []persist.Format{persist.Event[stream.Control]("control"), persist.Event[stream.Batch]("chunks")}
	})
	k.typ.Apply = func(state, event any) { state.(*stream.State).Apply(event) }
	k.control = builtin.Method(k.typ, stream.ControlMethod, k.takeControl)
	k.append = builtin.Method(k.typ, "append", k.takeBatch)
	k.head = builtin.View(k.typ, "head", func(s *stream.State, _ spec.None) (stream.Head, error) { return s.Head, nil })
	return k
}

// takeControl stores a message from the owner. An expiry is a reminder with the message that
// deletes the stream.
func (k *Kind) takeControl(_ *stream.State, c running.Ctx, control stream.Control) (spec.None, error) {
	if control.Delete {
		c.Delete()
		return spec.None{}, nil
	}
	c.Emit(control)
	if control.Expire {
		c.Remind(k.control.Bind(stream.Control{Delete: true}), "expire", deliver.After(k.keep), false)
	}
	return spec.None{}, nil
}

// takeBatch appends chunks, and drops the oldest events if the stream is full. The state recognizes
// a repeated batch, so no result is stored.
func (k *Kind) takeBatch(s *stream.State, c running.Ctx, b stream.Batch) (spec.None, error) {
	var drop stream.Drop
	fresh, err := s.Admit(&b)
	if errors.Is(err, stream.ErrFull) {
		fresh = true
		drop, err = k.findRoom(c, s, &b)
	}
	if err != nil {
		return spec.None{}, engine.Unrecorded{Err: err}
	}
	c.Tx.Repeatable()
	if fresh {
		c.Emit(b)
	}
	if drop.Through > 0 { // from here on only the snapshot has the state
		s.Bytes, s.Dropped = s.Bytes-drop.Bytes, drop.Through
		c.Tx.Prune(drop.Through)
	}
	return spec.None{}, nil
}

// findRoom reads a full stream's oldest events, and returns those to drop for a batch.
func (k *Kind) findRoom(c running.Ctx, s *stream.State, b *stream.Batch) (stream.Drop, error) {
	on := k.slot(c.Site.Components).Load()
	if on == nil {
		return stream.Drop{}, fmt.Errorf("%w: stream %s", callerr.ErrNotJoined, k.name)
	}
	drop, err := s.PlanDrop(b, c.Seq(), func(yield func(int64, any) bool) error {
		feed := on.client.Feed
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

// joined is a kind of stream on one node.
type joined struct {
	client *send.Client
	head   builtin.Op[spec.None, stream.Head] // of the declaration that was joined
}

// streamKey is the key of that among a node's components.
type streamKey string

func (k *Kind) slot(all work.Components) *atomic.Pointer[joined] {
	return all(streamKey(k.name), func() any { return new(atomic.Pointer[joined]) }).(*atomic.Pointer[joined])
}

// Join registers the kind on a node.
func (k *Kind) Join(n *troupe.Node, sharding []hosting.Sharding) error {
	sharding = builtin.OwnSharding(sharding)
	sharding[0].Idle = cmp.Or(sharding[0].Idle, builtin.Idle)
	shardlayout.SetDefault(n.Component, stream.TypePrefix+k.name, builtin.Shards)
	return k.start(n, func() (*send.Client, error) { return hosting.Join(k.typ, n, sharding...) })
}

// In is [Kind.Join] for a Sandbox.
func (k *Kind) In(s *sandbox.Sandbox) error {
	return k.start(s.Node(), func() (*send.Client, error) { return s.Join(k.typ, hosting.DefaultIdle) })
}

// start registers the entities with join, and gives the node's writers and readers their client.
func (k *Kind) start(n work.Node, join func() (*send.Client, error)) error {
	if k.err != nil || n.Store() == nil {
		return fmt.Errorf("stream %q: %w", k.name, cmp.Or[error](k.err, deliver.ErrNoInbox))
	}
	c, err := join()
	if err != nil {
		return fmt.Errorf("stream %q: %w", k.name, err)
	}
	stream.AppenderOf(n.Component, k.name).Store(new(stream.Appender(func(ctx context.Context, id string, b stream.Batch) error {
		_, err := k.append.Call(ctx, c, id, b)
		return err
	})))
	k.slot(n.Component).Store(&joined{c, k.head})
	return nil
}

// Write buffers what value points to as a chunk of the attempt whose context this is.
func (k *Kind) Write(ctx context.Context, value any) error {
	out := stream.OutputOf(ctx)
	switch {
	case out == nil:
		return callerr.Permanent(fmt.Errorf("stream %q: Write needs the context of a task or of workflow.Step", k.name))
	case ctx.Err() != nil:
		return ctx.Err()
	}
	if work.AwaitJoin(ctx, k.slot) == nil {
		return fmt.Errorf("%w: stream %s", callerr.ErrNotJoined, k.name)
	}
	data, err := chunkEncoder{k.name, k.value, out}.await(ctx, value)
	if err != nil {
		return fmt.Errorf("stream %q: %w", k.name, err)
	}
	return out.Write(ctx, k.name, data)
}
