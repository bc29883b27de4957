package flow

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/basics/errtree"
	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/wire"
)

// A Consumer is the receiving end of a stream.
type Consumer struct{ end *endpoint }

// Close cancels the handler's context and waits for it, so the handler must not call Close.
// Unacknowledged messages go to the next consumer.
func (c *Consumer) Close() { c.end.close() }

// Consume starts a consumer, which runs until Close or the end of ctx or the node.
func (s Stream[T]) Consume(ctx context.Context, n *troupe.Node, h Handler[T]) (*Consumer, error) {
	s, codec, err := s.compile()
	if err != nil {
		return nil, err
	}
	if h == nil {
		return nil, errors.New("flow: the handler is nil")
	}
	end, err := newEndpoint(n, s.Name, false)
	if err != nil {
		return nil, err
	}
	end.start(ctx, (&consumerLoop[T]{stream: s, codec: codec, handler: h, end: end}).run)
	return &Consumer{end}, nil
}

type consumerLoop[T any] struct {
	stream  Stream[T]
	codec   *wire.Value[T]
	handler Handler[T]
	end     *endpoint
}

func (c *consumerLoop[T]) run(ctx context.Context) {
	r, demand := receiver{sources: map[peer]*source{}}, frame{Kind: kindDemand, Window: c.stream.Window}
	work, handled := make(chan packet, 1), make(chan packet)
	go c.work(ctx, work, handled)
	heartbeat := time.NewTicker(heartbeatEvery)
	defer heartbeat.Stop()
	c.end.broadcast(demand)
	for busy := false; ; {
		if !busy && len(r.ready) > 0 {
			work <- r.pop()
			busy = true
		}
		select {
		case p := <-c.end.inbox:
			if p.Kind == kindAnnounce {
				c.end.send(packet{p.peer, demand})
			} else {
				c.end.send(r.receive(p, time.Now())...)
			}
		case now := <-heartbeat.C:
			r.expire(now)
			c.end.broadcast(demand)
		case p, running := <-handled:
			if !running {
				c.end.broadcast(frame{Kind: kindBye})
				return
			}
			c.end.send(r.handled(p))
			busy = false
		}
	}
}

// work runs the handler apart from the loop, so that a slow one does not stop the heartbeat.
func (c *consumerLoop[T]) work(ctx context.Context, work <-chan packet, handled chan<- packet) {
	defer close(handled)
	var last Message[T]
	for ctx.Err() == nil {
		select {
		case <-ctx.Done():
		case p := <-work:
			m := Message[T]{Producer: p.From, Seq: p.Seq}
			if c.stream.Durable {
				m.Producer = c.stream.Name
			}
			if c.stream.WorkPulling || m.Producer != last.Producer || m.Seq > last.Seq {
				if last = m; !c.deliver(ctx, m, p.Data) {
					return
				}
			}
			handled <- p
		}
	}
}

func (c *consumerLoop[T]) deliver(ctx context.Context, m Message[T], data []byte) (acknowledged bool) {
	c.end.oldest.Store(&unacknowledged{stream: c.stream.Name, seq: m.Seq, since: time.Now()})
	defer c.end.oldest.Store(nil)
	for backoff := nextBackoff(0); ; backoff = nextBackoff(backoff) {
		m.Attempt++
		err := c.call(ctx, m, data)
		if err == nil || !wake.Sleep(ctx, backoff) {
			return err == nil
		}
		c.end.port.warnings.Warn("flow handler failed; retrying", "handler",
			slog.String("stream", c.stream.Name), slog.Uint64("seq", m.Seq), slog.Any("error", err))
	}
}

func (c *consumerLoop[T]) call(ctx context.Context, m Message[T], data []byte) (err error) {
	defer errtree.Catch(&err)
	if m.Value, _, err = c.codec.Decode(data); err == nil {
		return c.handler(ctx, m)
	}
	if f := c.stream.Undecodable; f != nil {
		return f(ctx, Message[[]byte]{slices.Clone(data), m.Producer, m.Seq, m.Attempt}, err)
	}
	return err
}
