// Package topic provides typed publish/subscribe across a cluster.
//
// A message is sent once to each node that has subscribers. Delivery is at most once, and in order
// for one publishing goroutine. Messages are not stored: a subscriber misses those published before
// it subscribed, while its node was unreachable, or while its buffer was full.
package topic

import (
	"context"
	"fmt"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/basics/timing"
	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/wire"
)

const (
	// MaxName is the maximum length of a topic's name in bytes.
	MaxName = 1024
	// DefaultTimeout applies to Subscribe and PublishWait if the context has no deadline.
	DefaultTimeout = 15 * time.Second
)

const (
	// ErrNoSubscribers means that no subscriber accepted the message before the context ended.
	ErrNoSubscribers = actor.Error("topic: no subscriber accepted the message")
	// ErrUnconfirmed means that a node did not acknowledge the message, and may have received it.
	ErrUnconfirmed = actor.Error("topic: delivery is not confirmed")
	// ErrClosed means that the subscription is closed.
	ErrClosed = actor.Error("topic: the subscription is closed")
)

// A Topic is a node's handle on a named stream of messages. It is safe for concurrent use, holds no
// resources, and needs no closing.
type Topic[T any] struct {
	hub   *hub
	name  string
	codec *wire.Value[T]
}

// Open returns a handle on a topic. T is encoded by the rules of [wire.CBOR], so versions of a
// program may add and remove fields.
func Open[T any](n *troupe.Node, name string) (*Topic[T], error) {
	if name == "" || len(name) > MaxName {
		return nil, fmt.Errorf("open topic %.100q: a name must have 1 to %d bytes", name, MaxName)
	}
	codec, err := wire.NewValue[T]("topic", nil)
	t := &Topic[T]{name: name, codec: codec}
	if err == nil {
		t.hub, err = hubOf(n)
	}
	if err != nil {
		return nil, t.failed("open", err)
	}
	return t, nil
}

func (t *Topic[T]) failed(verb string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%s topic %.100q: %w", verb, t.name, err)
}

// Publish sends m to the current subscribers without blocking. An error means that nothing was
// sent. Having no subscribers is not an error; the metric drops_total counts it.
func (t *Topic[T]) Publish(m T) error {
	body, err := t.codec.Append(nil, &m)
	if err == nil {
		err = t.hub.publish(t.name, body, nil)
	}
	return t.failed("publish to", err)
}

// A Result counts the subscribers whose buffers accepted a message, and their nodes.
type Result struct{ Nodes, Subscribers int }

// PublishWait publishes m and waits for the reachable nodes to acknowledge it. If no subscriber
// accepted it, PublishWait retries until one does, or returns [ErrNoSubscribers] when ctx ends.
// With [ErrUnconfirmed], the result counts the nodes that did acknowledge.
func (t *Topic[T]) PublishWait(ctx context.Context, m T) (r Result, err error) {
	if err := ctx.Err(); err != nil {
		return r, t.failed("publish to", err)
	}
	ctx, cancel := wake.WithDefaultTimeout(ctx, DefaultTimeout)
	defer cancel()
	body, err := t.codec.Append(nil, &m)
	var refused []troupe.ID
	defer func() { t.hub.abandon(t.name, refused) }()
	for backoff := time.Millisecond; err == nil; backoff = timing.Double(backoff, maxBackoff) {
		if r, err = t.hub.publishAcknowledged(ctx, t.name, body, &refused); err != nil || r.Subscribers > 0 {
			break
		}
		if !wake.Sleep(ctx, backoff) {
			t.hub.drops.Add(dropNoSubscribers)
			err = fmt.Errorf("%w: %w", ErrNoSubscribers, ctx.Err())
		}
	}
	return r, t.failed("publish to", err)
}

// An Option configures a subscription.
type Option func(*queue)

// Buffer bounds the messages that wait for a subscriber, in count and in encoded bytes. Further
// messages are dropped. An empty buffer accepts a message of any size. The default is 1,024
// messages and 4 MiB.
func Buffer(messages, bytes int) Option {
	return func(q *queue) { q.maxCount, q.maxBytes = messages, bytes }
}

// Subscribe returns once every reachable member knows of the subscription, so that it gets the
// messages they publish afterwards. ctx bounds only this call. The caller must call Close.
func (t *Topic[T]) Subscribe(ctx context.Context, opts ...Option) (*Subscription[T], error) {
	q := newQueue()
	for _, o := range opts {
		o(q)
	}
	if q.maxCount <= 0 || q.maxBytes <= 0 {
		return nil, t.failed("subscribe to", fmt.Errorf("buffer limits must be positive, not %d and %d", q.maxCount, q.maxBytes))
	}
	ctx, cancel := wake.WithDefaultTimeout(ctx, DefaultTimeout)
	defer cancel()
	s := &Subscription[T]{t, q}
	if err := t.hub.subscribe(ctx, t.name, q); err != nil {
		s.Close()
		return nil, t.failed("subscribe to", err)
	}
	return s, nil
}

// A Subscription receives the messages of a topic. It is safe for concurrent use.
type Subscription[T any] struct {
	topic *Topic[T]
	queue *queue
}

// Next waits for the next message, of which each subscriber gets its own copy. It returns
// [ErrClosed] after Close and troupe.ErrEnding after the node stops. A message that is not a T
// yields wire.ErrUndecodable, and the subscription continues.
func (s *Subscription[T]) Next(ctx context.Context) (m T, err error) {
	body, err := s.queue.take(ctx)
	if err == nil {
		m, _, err = s.topic.codec.Decode(body)
	}
	return m, s.topic.failed("receive from", err)
}

// Dropped returns the number of messages that the subscriber has missed because its buffer was full.
func (s *Subscription[T]) Dropped() uint64 { return s.queue.dropped.Load() }

// Close ends the subscription and discards its buffer. It is idempotent.
func (s *Subscription[T]) Close() {
	s.topic.hub.unsubscribe(s.topic.name, s.queue)
	s.queue.close(ErrClosed)
}
