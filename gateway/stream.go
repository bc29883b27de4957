package gateway

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"runtime/debug"
	"strconv"
	"sync"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/shard"
)

// keepAlive is the longest silence of a stream. Proxies commonly close a connection after 60 s.
const keepAlive = 15 * time.Second

const keepAliveComment = ": keep-alive\n\n"

// An update is an entity.Update of any type, or an error.
type update struct {
	seq     int64
	value   any
	deleted bool
	err     error

	name  string // of the event, if it has one
	noID  bool
	opens bool // it only decides the status
}

// A source passes the updates after a cursor to yield, until that returns false or the watch ends.
type source func(ctx context.Context, after int64, yield func(update) bool)

// shutdown returns a channel that is closed when the request's server begins to shut down.
func (x *exchange) shutdown() <-chan struct{} {
	server, ok := x.r.Context().Value(http.ServerContextKey).(*http.Server)
	if !ok {
		return nil
	}
	a := x.api
	a.mu.Lock()
	defer a.mu.Unlock()
	closing := a.shutdowns[server]
	if closing == nil {
		closing = make(chan struct{})
		server.RegisterOnShutdown(sync.OnceFunc(func() { close(closing) }))
		a.shutdowns[server] = closing
	}
	return closing
}

// cursorParameter resumes the stream of a new EventSource, which cannot set a header.
const cursorParameter = "lastEventId"

// takesCursorParameter is false for a view that has a field of that name.
func (r *route) takesCursorParameter() bool {
	return r.streams && r.argument.byName[cursorParameter] == nil
}

// cursor returns the id of the event after which a stream begins, or 0. The header comes first, because an EventSource
// that connects again has its first URL and its latest id.
func (x *exchange) cursor() (uint64, error) {
	name, text := "Last-Event-ID", x.r.Header.Get("Last-Event-ID")
	if text == "" && x.route.takesCursorParameter() {
		name, text = cursorParameter, x.r.URL.Query().Get(cursorParameter)
	}
	after, err := strconv.ParseUint(cmp.Or(text, "0"), 10, 63)
	if err != nil {
		return 0, invalid("%s must be the id of an event", name)
	}
	return after, nil
}

// stream sends server-sent events. An EventSource gives up after any status but 200, so an outage or a
// shutdown is an empty stream, after which it connects again.
func (x *exchange) stream(watch source) error {
	after, err := x.cursor()
	if err != nil {
		return err
	} else if err := admitStream(x); err != nil {
		return err
	}
	defer x.api.streams.Add(-1)
	ctx, cancel := context.WithCancel(x.traced())
	defer cancel()
	closing, updates := x.shutdown(), make(chan update)
	cursor := int64(after)
	if after == 0 && x.route.chunks && x.r.URL.Query().Get("from") == "oldest" {
		cursor = entity.Oldest
	}
	go x.follow(ctx, watch, cursor, updates)

	out, renewals := &eventWriter{exchange: x}, x.renewals()
	silence := time.NewTimer(x.api.Timeout) // the first update decides the status, if it comes in time
	defer silence.Stop()
	if after > 0 {
		err = out.send(nil)
	}
	for err == nil {
		select {
		case u, more := <-updates:
			if !more || ctx.Err() != nil || errors.Is(u.err, shard.ErrEnded) {
				return out.end()
			}
			event, p := x.event(u)
			if p != nil && !out.open && p.Status <= http.StatusInternalServerError {
				return p
			} else if p != nil {
				event = x.appendProblem(event, p)
			}
			err = out.send(event)
		case <-silence.C:
			err = out.send([]byte(keepAliveComment))
		case <-renewals:
			err = out.renew()
		case <-closing:
			return out.end()
		case <-ctx.Done():
			return out.end()
		}
		silence.Reset(keepAlive)
	}
	if errors.Is(err, os.ErrDeadlineExceeded) {
		x.api.refused.Add("stalled")
	} else if errors.Is(err, http.ErrNotSupported) {
		_ = x.hide(fmt.Errorf("a middleware's ResponseWriter needs an Unwrap method: %w", err), http.StatusOK, "internal", "")
	}
	return nil
}

// follow sends the updates to a channel, and closes it. A cursor that is ahead of the entity, as after a
// restore, starts from the current state, because an EventSource cannot forget it.
func (x *exchange) follow(ctx context.Context, watch source, after int64, updates chan<- update) {
	defer close(updates)
	pass := func(u update) bool {
		select {
		case updates <- u:
			return true
		case <-ctx.Done():
			return false
		}
	}
	defer func() {
		if p := recover(); p != nil { // in the body function of Status; net/http cannot recover it here
			pass(update{err: fmt.Errorf("%w: %v\n%s", entity.ErrViewPanicked, p, debug.Stack())})
		}
	}()
	for again := true; again; after = 0 {
		again = false
		watch(ctx, after, func(u update) bool {
			again = after > 0 && errors.Is(u.err, entity.ErrCursor)
			return !again && pass(u)
		})
	}
}

// event encodes an update. With a problem, it returns only the event's id, if it has one.
func (x *exchange) event(u update) (event []byte, _ *problem) {
	if u.opens {
		return nil, nil
	}
	if u.err == nil && !u.noID || u.seq > 0 {
		event = fmt.Appendf(nil, "id: %d\n", u.seq)
	}
	if u.deleted {
		return append(event, "event: deleted\ndata: {}\n\n"...), nil
	}
	var data []byte
	if u.err == nil {
		data, u.err = x.marshal(u.value) // on one line
	}
	if u.err != nil {
		return event, x.problemOf(u.err)
	}
	if u.name != "" {
		event = fmt.Appendf(event, "event: %s\n", u.name)
	}
	return fmt.Appendf(event, "data: %s\n\n", data), nil
}

func (x *exchange) appendProblem(event []byte, p *problem) []byte {
	return fmt.Appendf(event, "event: problem\ndata: %s\n\n", x.report(p))
}

// An eventWriter sends the response's header with the first text.
type eventWriter struct {
	*exchange
	open bool
}

func (e *eventWriter) send(text []byte) error {
	control := http.NewResponseController(e.w)
	_ = control.SetWriteDeadline(time.Now().Add(e.api.Timeout)) // not every writer has one
	if !e.open {
		e.open, text = true, append([]byte("retry: 1000\n\n"), text...)
		e.w.Header().Set("X-Accel-Buffering", "no") // for nginx
		e.writeHeader(http.StatusOK, streamType)
	}
	if _, err := e.w.Write(text); err != nil {
		return err
	} else if err := control.Flush(); err != nil {
		return err
	}
	// HTTP/2 ends even an idle stream at its deadline. This one also covers the end of the response.
	_ = control.SetWriteDeadline(time.Now().Add(keepAlive + e.api.Timeout))
	return nil
}

func (e *eventWriter) end() error {
	if !e.open {
		_ = e.send(nil) // the client may have gone
	}
	return nil
}
