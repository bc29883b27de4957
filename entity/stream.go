package entity

import (
	"context"
	"iter"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity/internal/spec"
	"github.com/troupe-go/troupe/entity/internal/streamhost"
	"github.com/troupe-go/troupe/internal/basics/erased"
	"github.com/troupe-go/troupe/internal/entities/stream"
	"github.com/troupe-go/troupe/persist"
)

// ErrStreamFull means that a stream has 64 MiB from the attempt's first chunk on. It is not retried. Older chunks
// are dropped to make room.
const ErrStreamFull = stream.ErrFull

// ErrGap means that a full stream has dropped the chunks after a reader's cursor; see [Oldest].
const ErrGap = persist.ErrGap

// Oldest, which is -1, is the cursor for the oldest chunk that a stream has kept.
const Oldest = streamhost.Oldest

// A Stream carries chunks of type V, such as a model's tokens, from a task or a workflow's steps to any
// number of readers. Each task and each run has its own. The chunks are stored with the codec of the task
// or the workflow, and are not part of a run's history.
type Stream[V any] struct {
	name string
	kind *streamKind
	joiner
}

// A StreamSource is a *workflow.Workflow, a *workflow.Runs, or the result of [Task.Streams].
type StreamSource interface{ stream.Source }

// A Chunk is a value of a stream, or a reset.
type Chunk[V any] struct {
	Cursor int64 // resumes after this chunk
	// Step is the name of the step or the task that has written it. After the nth workflow.Continue, "@n" follows.
	Step  string
	Value V
	// Reset means that Step is repeated: discard its earlier chunks. Value is zero.
	Reset bool
}

// NewStream declares a stream. Its name has letters, digits, - _ and dots. Its one option is [Expire], for
// how long the stream of a task is kept after that has ended: 1 h by default. That of a run is deleted
// with the run. [Stream.Join] reports any error in the declaration.
func NewStream[V any](name string, options ...Option) *Stream[V] {
	kind := declareStream(name, erased.TypeFor[V](), options)
	return &Stream[V]{name, kind, kind.joiner()}
}

// Name returns the stream's name.
func (s *Stream[V]) Name() string { return s.name }

// Join registers the stream on a node, whose store must have an inbox. Call it on every node that writes
// or reads it. At most one Sharding may be given.
func (s *Stream[V]) Join(n *troupe.Node, sharding ...Sharding) error { return s.kind.join(n, sharding) }

// In is [Stream.Join] for a Sandbox.
func (s *Stream[V]) In(sandbox *Sandbox) error { return s.kind.in(sandbox) }

// Write appends a chunk of up to 256 KiB to the stream of the task or step whose context this is. It
// buffers the chunk, and blocks only while the buffer is full. The attempt succeeds only once all its
// buffered chunks are stored.
func (s *Stream[V]) Write(ctx context.Context, chunk V) error { return s.kind.write(ctx, &chunk) }

// Read yields the chunks of a run or a task, and ends when that has ended, with any outcome. It continues
// over moves, crashes and outages. after is 0 for the first chunk, [Oldest], or the Cursor of a chunk from any node.
//
// An error is the last value. It is [ErrCursor] if the stream was deleted after that chunk, and [ErrGap] if
// the next one was dropped.
func (s *Stream[V]) Read(ctx context.Context, from StreamSource, id string, after int64) iter.Seq2[Chunk[V], error] {
	return func(yield func(Chunk[V], error) bool) {
		s.kind.read(ctx, stream.From(ctx, from), id, after, func(c Chunk[any], err error) bool {
			typed := Chunk[V]{Cursor: c.Cursor, Step: c.Step, Reset: c.Reset}
			if c.Value != nil {
				typed.Value = *c.Value.(*V)
			}
			return yield(typed, err)
		})
	}
}

//go:noinline
func declareStream(name string, value erased.Type, options []Option) *streamKind {
	return new(streamKind(spec.Hide(streamhost.Declare(name, value, spec.Apply(options...)))))
}

//go:noinline
func (k *streamKind) joiner() joiner { return newJoiner(k.join, k.in) }

//go:noinline
func (k *streamKind) join(n *troupe.Node, sharding []Sharding) error {
	return revealStream(k).Join(n, sharding)
}

//go:noinline
func (k *streamKind) in(s *Sandbox) error { return revealStream(k).In(revealSandbox(s)) }

// write takes a pointer.
//
//go:noinline
func (k *streamKind) write(ctx context.Context, value any) error {
	return revealStream(k).Write(ctx, value)
}

// read yields pointers, and nil for a reset or an error.
//
//go:noinline
func (k *streamKind) read(ctx context.Context, from StreamSource, id string, after int64, yield func(Chunk[any], error) bool) {
	revealStream(k).Read(ctx, from, id, after, func(c streamhost.Chunk, err error) bool { return yield(Chunk[any](c), err) })
}
