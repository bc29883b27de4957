package client

import (
	"context"
	"errors"
	"net"
	"net/http"
	"net/url"
	"sync"
	"time"
)

const (
	// refusalsPersist is how long a socket retries refusals that may be outages of the authorization.
	refusalsPersist = time.Minute
	// firstHandshakeLimit is how long a handshake may hang before a waiting call has it replaced.
	firstHandshakeLimit = 2 * time.Second
	// sleepGap is the time between two ticks of a second from which the machine is taken to have slept.
	sleepGap = 5 * time.Second
)

var (
	errSlept   = errors.New("this machine has been asleep")
	errHanging = errors.New("the handshake hangs while a call waits")
)

// A dialer makes the connections of a socket, one after another. It belongs to one goroutine.
type dialer struct {
	socket     *Socket
	session    string
	resumed    bool // a connection has been open
	mayRenew   bool // no token has been refused since then
	delay      backoff
	refusedFor time.Duration // the sum of the pauses after consecutive provisional refusals
	replaced   int           // consecutive hanging handshakes; each doubles the limit of the next
}

// run returns the cause of the socket's end.
func (d *dialer) run(ctx context.Context) *failure {
	for {
		final := d.connectAndPause(ctx)
		if ctx.Err() != nil {
			return &failure{err: context.Cause(ctx)}
		}
		if final != nil {
			final.effect = none // it says nothing about a call
			return final
		}
	}
}

// connectAndPause returns nil if another connection should follow.
func (d *dialer) connectAndPause(socket context.Context) *failure {
	ctx, interrupt := context.WithCancelCause(socket)
	var watcher sync.WaitGroup
	defer watcher.Wait()
	defer interrupt(nil)
	watcher.Go(func() { interrupt(awaitWaking(ctx, d.socket.handshake.client.now)) })
	f := d.connect(ctx, interrupt)
	unreachable := isNetworkError(f.err) // Prepare may get its token from another service
	mayPass := f.temporary || unreachable || f.provisional && d.refusedFor < refusalsPersist
	interrupted := ctx.Err() != nil && f.status == 0
	if socket.Err() != nil || !mayPass && !interrupted {
		return &f
	}
	d.socket.handshake.retrying(f)
	pause := d.delay.next(f.retryAfter)
	d.refusedFor += pause
	if !f.provisional {
		d.refusedFor = 0
	}
	sleep(ctx, pause)
	d.replaced++
	if !errors.Is(context.Cause(ctx), errHanging) {
		d.replaced = 0
	}
	return nil
}

// asReconnection classifies a failed upgrade of a socket whose address and credentials have worked before.
func asReconnection(f failure) failure {
	switch {
	case f.temporary, f.status == http.StatusUnauthorized, f.status == http.StatusForbidden:
	case f.status != 0 && f.code == "": // a proxy without a backend may answer with any status
		f.temporary = true
	default:
		f.provisional = !errors.Is(f.err, ErrUnauthenticated) && !errors.Is(f.err, ErrForbidden)
	}
	return f
}

// isNetworkError does not use net.Error, which the errors of files implement too.
func isNetworkError(err error) bool {
	return errors.As(err, new(*net.OpError)) || errors.As(err, new(*url.Error))
}

// awaitWaking returns errSlept after a jump of the wall clock, or nil when ctx ends. Timers stand
// still during a sleep, so they would take their full time to find that the connection is dead.
func awaitWaking(ctx context.Context, now func() time.Time) error {
	for ctx.Err() == nil {
		before := now().Round(0)
		sleep(ctx, time.Second)
		if now().Sub(before) > sleepGap {
			return errSlept
		}
	}
	return nil
}

// watchHandshake interrupts a handshake that hangs while a call waits, because the network
// may have returned since it began.
func (d *dialer) watchHandshake(ctx context.Context, interrupt context.CancelCauseFunc) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var watcher sync.WaitGroup
	watcher.Go(func() {
		sleep(ctx, firstHandshakeLimit<<d.replaced)
		for ctx.Err() == nil && d.socket.calls.isEmpty() {
			sleep(ctx, 50*time.Millisecond)
		}
		if ctx.Err() == nil {
			interrupt(errHanging)
		}
	})
	return func() {
		cancel()
		watcher.Wait()
	}
}

// connect serves one connection, and returns the cause of its end.
func (d *dialer) connect(ctx context.Context, interrupt context.CancelCauseFunc) failure {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	s, session := d.socket, d.session
	if d.resumed {
		session += ".resumed"
	}
	limit := s.handshake.client.attemptTimeout
	silence := time.AfterFunc(limit, func() { cancel(errSilent) })
	defer silence.Stop()
	stopWatching := d.watchHandshake(ctx, interrupt)
	l, handshake := newLink(cancel), upgrade{call: &s.handshake, timed: timedReader{timer: silence, limit: limit}}
	f := handshake.dial(ctx, session, l)
	stopWatching()
	if f != nil {
		f.temporary = f.temporary || errors.Is(context.Cause(ctx), errSilent) // Prepare may have hung
		if d.resumed {
			return asReconnection(*f)
		}
		return *f
	}
	var writer sync.WaitGroup
	writer.Go(func() { l.write(ctx) })
	l.read(ctx, s)
	s.calls.setLink(nil)
	close(l.ended)
	cancel(nil)
	writer.Wait()
	if !l.opened.IsZero() {
		d.resumed, d.mayRenew, d.refusedFor = true, true, 0
		if time.Since(l.opened) > maxDelay {
			d.delay = backoff{}
		}
	}
	cause := l.cause
	if cause.code == "unauthenticated" || errors.Is(cause.err, ErrUnauthenticated) {
		cause.temporary, d.mayRenew = d.mayRenew, false
	}
	return cause
}
