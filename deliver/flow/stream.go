// Package flow (low-level) delivers messages from a producer to consumers at least once, with flow
// control.
//
// Declare a [Stream], then call [Stream.Produce] and [Stream.Consume] on any nodes of a cluster, in
// any order. The producer keeps each message until a consumer acknowledges it, and sends a consumer
// no more than it has asked for. [OnDemand] and [To] connect the two ends to actors.
package flow

import (
	"cmp"
	"context"
	"fmt"
	"sync/atomic"
	"time"
	"unicode/utf8"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/basics/timing"
	"github.com/troupe-go/troupe/wire"
)

// Errors of this package.
const (
	// ErrClosed means that the producer has stopped. It may wrap the cause.
	ErrClosed = actor.Error("flow: producer closed")
	// ErrTooLarge means that a message exceeds 1 MiB or the node's frame size.
	ErrTooLarge = actor.Error("flow: message too large")
	// ErrNoJournal means that a durable stream's node has no store.
	ErrNoJournal = actor.Error("flow: a durable stream needs a store.Journal")
)

const (
	maxName   = 200
	maxWindow = 1000
	maxBuffer = 50_000
	maxBytes  = 64 << 20
	maxSpan   = 1 << 16 // from the oldest unacknowledged message of a durable stream to the newest

	tickEvery       = 250 * time.Millisecond
	heartbeatEvery  = time.Second
	consumerTimeout = 10 * time.Second
)

// A Stream declares a named flow of messages of type T. Both ends use the same declaration.
type Stream[T any] struct {
	// Name connects producers to consumers in the cluster. It has 1 to 200 bytes.
	Name string
	// WorkPulling gives each message to any consumer that has demand. By default delivery is point
	// to point: one consumer receives a producer's messages in order, and others stand by.
	WorkPulling bool
	// Durable keeps unacknowledged messages in the node's store, for the next producer. A durable
	// stream has one producer: a new one fences out the last.
	Durable bool
	// Buffer limits a producer's unacknowledged messages, which are also limited to 64 MiB.
	// Default 1,000; at most 50,000.
	Buffer int
	// Window is a consumer's demand: how many unacknowledged messages it takes from a producer. Use
	// 1 for long jobs. Default 32; at most 1,000.
	Window int
	// Codec encodes messages. Default [wire.CBOR].
	Codec wire.Codec
	// Undecodable runs in place of a consumer's handler for a message that it cannot decode, as
	// after an incompatible change to T. Returning nil acknowledges the message. By default it is
	// retried until a consumer can decode it.
	Undecodable func(ctx context.Context, m Message[[]byte], err error) error
}

// compile fills in the defaults and validates s.
func (s Stream[T]) compile() (Stream[T], *wire.Value[T], error) {
	s.Buffer, s.Window = cmp.Or(s.Buffer, 1000), cmp.Or(s.Window, 32)
	switch {
	case s.Name == "" || len(s.Name) > maxName || !utf8.ValidString(s.Name):
		return s, nil, fmt.Errorf("flow: Name %.40q: use 1 to %d bytes of UTF-8", s.Name, maxName)
	case s.Buffer < 1 || s.Buffer > maxBuffer:
		return s, nil, fmt.Errorf("flow: Buffer is %d: use 1 to %d", s.Buffer, maxBuffer)
	case s.Window < 1 || s.Window > maxWindow:
		return s, nil, fmt.Errorf("flow: Window is %d: use 1 to %d", s.Window, maxWindow)
	}
	codec, err := wire.NewValue[T]("message", s.Codec)
	return s, codec, err
}

// A Message is what a consumer handles. Producer and Seq identify it across redeliveries.
type Message[T any] struct {
	Value    T
	Producer string // the stream's name if it is durable; otherwise unique to a Producer
	Seq      uint64 // counts from 1
	Attempt  int    // on this consumer, from 1
}

// A Handler processes one message at a time. Returning nil acknowledges it. After an error or a
// panic it is called again with backoff, and later messages wait. It must return when ctx ends.
type Handler[T any] func(ctx context.Context, m Message[T]) error

// A Delivery is a message that an actor must acknowledge before it gets the next.
type Delivery[T any] struct {
	Message[T]
	// Ack may be called later, from any goroutine, and more than once.
	Ack func()
}

// To returns a handler that tells a local actor each message and waits for its Ack. Start the
// consumer in the actor's Start, so that a restart redelivers the unacknowledged messages. For an
// entity or a remote actor, write a handler that calls [actor.Ask].
//
// The wait has no timeout, and shows in troupe.Node.Why after a second. To have a lost delivery
// repeated, call the handler with a context that has a timeout.
func To[T, M any](ref actor.Ref[M], wrap func(Delivery[T]) M) Handler[T] {
	return func(ctx context.Context, m Message[T]) error {
		var acked atomic.Bool
		waiting, stop := context.WithCancel(ctx)
		defer stop()
		if err := ref.TellWait(ctx, wrap(Delivery[T]{m, func() { acked.Store(true); stop() }})); err != nil {
			return err
		}
		if <-waiting.Done(); !acked.Load() {
			return ctx.Err()
		}
		return nil
	}
}

func nextBackoff(d time.Duration) time.Duration {
	return max(50*time.Millisecond, timing.Double(d, 5*time.Second))
}
