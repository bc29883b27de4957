package flow

import (
	"cmp"
	"context"
	"fmt"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/wire"
)

// A Producer is the sending end of a stream. It is safe for concurrent use.
type Producer[T any] struct {
	codec   *wire.Value[T]
	maxSize int
	loop    *producerLoop
}

// Stats describes a producer.
type Stats struct {
	Consumers      int // including those that stand by
	Unacknowledged int
	Acknowledged   uint64 // since Produce
	Redelivered    uint64 // messages resent or taken back from a consumer
}

// Produce starts a producer, which runs until Close or the end of ctx or the node. For a durable
// stream it first loads the unacknowledged messages.
func (s Stream[T]) Produce(ctx context.Context, n *troupe.Node) (*Producer[T], error) {
	s, codec, err := s.compile()
	if err != nil {
		return nil, err
	}
	end, err := newEndpoint(n, s.Name, true)
	if err != nil {
		return nil, err
	}
	l := &producerLoop{
		end: end, limit: s.Buffer, dispatcher: dispatcher{pulling: s.WorkPulling},
		sends: make(chan *send), calls: make(chan func()), flushed: make(chan struct{}), saved: make(chan error, 1),
	}
	if s.Durable {
		if err := l.restore(ctx, n); err != nil {
			return nil, fmt.Errorf("flow: open stream %q: %w", s.Name, err)
		}
	}
	end.start(ctx, l.run)
	return &Producer[T]{codec, min(driver.MaxValue, n.MaxPayload()-frameOverhead), l}, nil
}

// Send queues a message and returns its sequence number. It waits while the buffer is full and, on
// a durable stream, until the message is stored. After an error, a sequence number of 0 means that
// the message was not accepted; otherwise it may still be delivered.
func (p *Producer[T]) Send(ctx context.Context, v T) (seq uint64, err error) {
	data, err := p.codec.Append(nil, &v)
	if err == nil && len(data) > p.maxSize {
		err = fmt.Errorf("%w: %d bytes, limit %d", ErrTooLarge, len(data), p.maxSize)
	}
	if err := cmp.Or(err, ctx.Err()); err != nil {
		p.loop.call(func() { p.loop.signalled = false })
		return 0, err
	}
	s := &send{item: item{data: data}, accepted: make(chan uint64, 1), queued: make(chan struct{})}
	select {
	case p.loop.sends <- s:
		return <-s.accepted, p.await(ctx, s.queued)
	case <-ctx.Done():
		p.loop.call(func() { p.loop.signalled = false })
		return 0, fmt.Errorf("flow: wait for buffer space: %w", ctx.Err())
	case <-p.Done():
		return 0, p.loop.err
	}
}

func (p *Producer[T]) await(ctx context.Context, event <-chan struct{}) error {
	select {
	case <-event:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	case <-p.Done():
		return p.loop.err
	}
}

// Flush waits until no message is unacknowledged and, on a durable stream, that is stored.
func (p *Producer[T]) Flush(ctx context.Context) error { return p.await(ctx, p.loop.flushed) }

// Stats returns the current counts, or the last ones after the producer has stopped.
func (p *Producer[T]) Stats() Stats {
	result := make(chan Stats, 1)
	if p.loop.call(func() { result <- p.loop.stats() }) {
		return <-result
	}
	return p.loop.stats()
}

// Close stops the producer. Unless the stream is durable, unacknowledged messages may be lost, so
// call Flush first.
func (p *Producer[T]) Close() { p.loop.end.close() }

// Done is closed when the producer has stopped. Send and Flush then return the cause.
func (p *Producer[T]) Done() <-chan struct{} { return p.loop.end.done }

// OnDemand tells m to an actor when a consumer is ready for another message. One demand is
// outstanding at most: the next follows the next Send. If the actor is the only sender, that Send
// does not wait for buffer space. Calling OnDemand again replaces the actor and its demand.
func OnDemand[T, M any](p *Producer[T], ref actor.Ref[M], m M) {
	p.loop.call(func() {
		p.loop.signalled = false
		p.loop.signal = func(ctx context.Context) error { return ref.Tell(ctx, m) }
	})
}
