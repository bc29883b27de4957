package client

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"math"
	"net/http"
	"reflect"
)

// The limits of the calls that wait on one socket.
const (
	maxSocketCalls = 1024
	maxSocketBytes = 4 << 20
)

// A Socket is a connection to a route of gateway.Socket that reconnects by itself. It is safe for concurrent use.
type Socket struct {
	handshake call
	events    *eventQueue
	handled   chan struct{} // closed after the last subscription has returned

	calls callQueue
	ended chan struct{} // closed once final is set
	final *failure
}

// Open returns a socket at once, and keeps it connected until ctx ends or the service refuses it for good. Each
// connection gets fresh credentials from [Prepare], and each failed one is reported to [OnRetry]. If the service's
// authorization function fails without an explicit refusal, the socket keeps trying for a minute.
//
// The subscriptions run one at a time on the socket's goroutine, and may use [Call]. If they fall 4 MiB behind, a
// reset replaces the waiting pushes. A value that they cannot decode ends the socket.
func Open(ctx context.Context, c *Client, path string, subscriptions ...Subscription) *Socket {
	unlimited := *c
	unlimited.http.Timeout = 0 // it would cover the whole connection
	s := &Socket{
		handshake: call{client: &unlimited, method: http.MethodGet, path: path},
		events:    newEventQueue(subscriptions), handled: make(chan struct{}), ended: make(chan struct{}),
	}
	ctx, cancel := context.WithCancelCause(ctx)
	go func() {
		defer close(s.events.ready)
		d := dialer{socket: s, session: rand.Text()}
		s.final = d.run(ctx)
		close(s.ended)
	}()
	go func() {
		defer close(s.handled)
		defer cancel(nil)
		s.events.run(ctx, s, cancel)
	}()
	return s
}

// Wait returns why the socket has ended, after its subscriptions have had all that came before a refusal.
// A subscription must not call it.
func (s *Socket) Wait() error {
	<-s.handled
	return s.handshake.errorOf(*s.final)
}

// Call calls a method or a view of a socket's entity. It waits while the socket is offline, and is repeated as [Post] is.
// If a connection is lost during a method of an in-memory entity, the error is [ErrOutcomeUnknown]. Beyond 1,024 waiting
// calls or 4 MiB of them, it is [ErrNotHandled].
//
// The methods of a socket take effect in the order in which their calls began, so one that is being retried
// holds up the later ones. A view does not wait for those retries. Concurrent calls are pipelined.
//
// Decode 64-bit integers into int64, uint64 or json.Number. Decoding into any rounds them. So if the argument, or an
// interface value within it, is a float64 of a magnitude from 2^53 to 2^64, the gateway refuses it for an integer.
func Call[R any](ctx context.Context, s *Socket, name string, argument any, options ...CallOption) (result R, err error) {
	err = s.call(ctx, name, argument, options, &result)
	return result, err
}

func (s *Socket) call(ctx context.Context, name string, argument any, options []CallOption, result any) error {
	w := s.handshake.client.write(name, s.handshake.path, argument, options)
	w.socket = s
	if w.invalid != nil {
		return w.errorOf(failure{err: w.invalid})
	}
	w.inexact = appendInexact(nil, reflect.ValueOf(&argument), 0)
	w.queued = s.calls.add(name, len(w.body))
	if w.queued == nil {
		return w.errorOf(failure{err: errors.New("the calls that wait are too many or too large"), temporary: true})
	}
	defer s.calls.remove(w.queued)
	return w.do(ctx, result)
}

// appendInexact appends what encoding/json makes of a large integer when it decodes into any.
// It skips fields that are not sent, and types that encode themselves.
func appendInexact(found []float64, v reflect.Value, depth int) []float64 {
	const maxDepth = 200 // an embedded field that encoding/json ignores may form a cycle
	if !v.IsValid() || depth > maxDepth || v.Type().Implements(reflect.TypeFor[json.Marshaler]()) {
		return found
	}
	switch v.Kind() {
	case reflect.Interface, reflect.Pointer:
		isFloat := v.Kind() == reflect.Interface && !v.IsNil() && v.Elem().Type() == reflect.TypeFor[float64]()
		if !isFloat {
			return appendInexact(found, v.Elem(), depth+1)
		}
		if size := math.Abs(v.Elem().Float()); size >= 1<<53 && size <= 1<<64 {
			return append(found, v.Elem().Float())
		}
	case reflect.Slice, reflect.Array, reflect.Map:
		for _, element := range v.Seq2() {
			found = appendInexact(found, element, depth+1)
		}
	case reflect.Struct:
		for field, value := range v.Fields() {
			if sent := (field.IsExported() || field.Anonymous) && field.Tag.Get("json") != "-"; sent {
				found = appendInexact(found, value, depth+1)
			}
		}
	default:
	}
	return found
}

// attempt sends a call in its turn. If the gateway skips it, that does not count as an attempt.
func (s *Socket) attempt(ctx context.Context, w *call, result any) *failure {
	for {
		s.calls.request(w.queued)
		var t turn
		select {
		case t = <-w.queued.turn:
		case <-s.ended:
			return s.final
		case <-ctx.Done():
			return &failure{temporary: true}
		}
		if w.keyMayHaveExpired() {
			return &failure{err: errors.New("the socket was offline for too long to repeat the call")}
		}
		f := t.link.attempt(ctx, w, t, result)
		if f == nil || !f.temporary {
			return f
		}
		s.calls.failed(w.queued, f.status != 0 && f.code != "skipped")
		if f.code != "skipped" {
			return f
		}
	}
}
