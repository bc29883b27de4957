package client

import (
	"context"
	"errors"
	"net/http"
	"sync"
	"time"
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

	mu           sync.Mutex
	link         *link         // nil while offline
	final        *failure      // nil until it has ended
	changed      chan struct{} // closed and replaced when one of those changes
	calls, bytes int
}

// Open returns a socket at once, and keeps it connected until ctx ends or the service refuses it for good. Each
// connection gets fresh credentials from [Prepare], and each failed one is reported to [OnRetry].
//
// The subscriptions run one at a time on the socket's goroutine, and may use [Call]. If they fall 4 MiB behind, a
// reset replaces the waiting pushes. A value that they cannot decode ends the socket.
func Open(ctx context.Context, c *Client, path string, subscriptions ...Subscription) *Socket {
	unlimited := *c
	unlimited.http.Timeout = 0 // it would cover the whole connection
	s := &Socket{
		handshake: call{client: &unlimited, method: http.MethodGet, path: path},
		events:    newEventQueue(subscriptions), handled: make(chan struct{}), changed: make(chan struct{}),
	}
	ctx, cancel := context.WithCancelCause(ctx)
	go func() {
		defer close(s.events.ready)
		s.update(nil, s.reconnect(ctx))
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
	_, final, _ := s.state()
	return s.handshake.errorOf(*final)
}

// Call calls a method or a view of a socket's entity. It waits while the socket is offline, and is repeated as [Post] is.
// If a connection is lost during a method of an in-memory entity, the error is [ErrOutcomeUnknown]. Beyond 1,024 waiting
// calls or 4 MiB of them, it is [ErrNotHandled].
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
	fits := s.count(1, len(w.body))
	defer s.count(-1, -len(w.body))
	if !fits {
		return w.errorOf(failure{err: errors.New("the calls that wait are too many or too large"), temporary: true})
	}
	return w.do(ctx, result)
}

func (s *Socket) count(calls, bytes int) (fits bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.calls += calls
	s.bytes += bytes
	return s.calls <= maxSocketCalls && s.bytes <= maxSocketBytes
}

// attempt sends a call once there is a connection.
func (s *Socket) attempt(ctx context.Context, w *call, result any) *failure {
	for {
		l, final, changed := s.state()
		switch {
		case final != nil:
			return final
		case w.keyMayHaveExpired():
			return &failure{err: errors.New("the socket was offline for too long to repeat the call")}
		case l != nil:
			return l.attempt(ctx, w, result)
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return &failure{temporary: true}
		}
	}
}

func (s *Socket) state() (_ *link, final *failure, changed <-chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.link, s.final, s.changed
}

func (s *Socket) update(l *link, final *failure) {
	s.mu.Lock()
	defer s.mu.Unlock()
	close(s.changed)
	s.link, s.final, s.changed = l, final, make(chan struct{})
}

// reconnect returns the cause of the socket's end.
func (s *Socket) reconnect(ctx context.Context) *failure {
	var delay backoff
	for {
		f, lasted := s.connect(ctx)
		if ctx.Err() != nil {
			return &failure{err: context.Cause(ctx)}
		}
		if !f.temporary {
			f.effect = none // it says nothing about a call
			return &f
		}
		if lasted > maxDelay {
			delay = backoff{}
		}
		s.handshake.retrying(f)
		sleep(ctx, delay.next(f.retryAfter))
	}
}

// connect serves one connection, and returns how long it was open.
func (s *Socket) connect(ctx context.Context) (_ failure, lasted time.Duration) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	limit := s.handshake.client.attemptTimeout
	silence := time.AfterFunc(limit, func() { cancel(errSilent) })
	defer silence.Stop()
	conn, f := s.handshake.upgrade(ctx)
	if f != nil {
		return *f, 0
	}
	l := newLink(cancel)
	var writer sync.WaitGroup
	writer.Go(func() { l.write(ctx, conn) })
	l.read(ctx, timedReader{conn, silence, limit}, s)
	s.update(nil, nil)
	close(l.ended)
	cancel(nil)
	writer.Wait()
	if !l.opened.IsZero() {
		lasted = time.Since(l.opened)
	}
	return l.cause, lasted
}
