package client

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"net/http"
	"strconv"
	"strings"
	"time"
)

// An Update is the result of a view, or the status of a run, after a change.
type Update[V any] struct {
	Seq     int64 // the cursor for [WatchAfter]
	Value   V
	Deleted bool // the entity was deleted, and Value is zero
}

// Watch yields the current result of a view or the status of a run, and then each change. A slow
// loop skips to the latest. The watch resumes by itself after a lost connection or an outage.
//
// An error of the view is yielded, and the watch goes on unless it began with that error. A refusal of
// the request and the end of ctx are yielded last.
func Watch[V any](ctx context.Context, c *Client, path string) iter.Seq2[Update[V], error] {
	return WatchAfter[V](ctx, c, path, 0)
}

// WatchAfter is [Watch] from the first change after the update whose Seq is given.
func WatchAfter[V any](ctx context.Context, c *Client, path string, seq int64) iter.Seq2[Update[V], error] {
	return func(yield func(Update[V], error) bool) {
		w := &watch{call: call{client: c, method: http.MethodGet, path: path}, cursor: seq}
		w.follow(ctx, func(e event, err error) bool {
			u := Update[V]{Seq: w.cursor, Deleted: e.name == "deleted"}
			if err == nil && !u.Deleted {
				err = w.decodeEvent(e, &u.Value)
			}
			return yield(u, err)
		})
	}
}

// An event is a server-sent event.
type event struct{ id, name, data string }

// A watch is a stream with all its connections.
type watch struct {
	call
	chunks bool // it reads a route of gateway.Stream
	cursor int64
	last   event         // that has moved the cursor
	retry  time.Duration // the server's delay before a new connection
	delay  backoff
}

func (w *watch) follow(ctx context.Context, yield func(event, error) bool) {
	var last failure
	for ctx.Err() == nil {
		f := w.connect(ctx, yield)
		if f == nil {
			return
		}
		if ctx.Err() != nil {
			break
		}
		if !f.temporary {
			yield(event{}, w.errorOf(*f))
			return
		}
		last = *f
		w.retrying(last)
		sleep(ctx, w.delay.next(max(f.retryAfter, w.retry)))
		if ctx.Err() == nil {
			last = failure{} // the next connection may last
		}
	}
	e := w.errorOf(last.endedBy(ctx))
	e.outcome = nil // a watch has none
	yield(event{}, e)
}

// connect reads one response. It returns nil if yield has returned false.
func (w *watch) connect(ctx context.Context, yield func(event, error) bool) *failure {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	silence := time.AfterFunc(w.client.attemptTimeout, func() { cancel(errSilent) })
	defer silence.Stop()
	header := http.Header{"Accept": {"text/event-stream"}}
	if w.cursor != 0 {
		header.Set("Last-Event-ID", strconv.FormatInt(w.cursor, 10))
	}
	response, f := w.send(ctx, header)
	if f != nil {
		return f
	}
	defer response.Body.Close()
	if !strings.HasPrefix(response.Header.Get("Content-Type"), "text/event-stream") {
		return &failure{status: response.StatusCode, err: errors.New("the route has no stream: only views and runs can be watched")}
	}
	opened := time.Now()
	events := newEventReader(timedReader{response.Body, silence, w.client.attemptTimeout}, &w.retry)
	for {
		e, err := events.next()
		if time.Since(opened) > maxDelay {
			w.delay = backoff{}
		}
		switch {
		case errors.Is(err, bufio.ErrTooLong):
			return &failure{status: response.StatusCode, err: errors.New("an event exceeds 64 MiB")}
		case err != nil:
			return interrupted(ctx, fmt.Errorf("the stream has ended: %w", err))
		case ctx.Err() != nil:
			return interrupted(ctx, ctx.Err())
		case e == w.last: // a new connection with the cursor 0 gets the current state again
		case !w.deliver(e, yield):
			return nil
		}
	}
}

// deliver moves the cursor and yields an event, unless that is an outage or of an unknown kind.
func (w *watch) deliver(e event, yield func(event, error) bool) (more bool) {
	if seq, err := strconv.ParseInt(e.id, 10, 64); err == nil {
		w.cursor, w.last = seq, e
	}
	switch e.name {
	case "", "message", "deleted":
		return yield(e, nil)
	case "step", "reset", "end":
		if w.chunks {
			return yield(e, nil)
		}
		yield(e, w.errorOf(failure{err: errors.New("the route has chunks and not updates; use Read")}))
		return false
	case "problem":
		f := failureIn([]byte(e.data))
		return f.temporary && e.id == "" || yield(e, w.errorOf(*f))
	}
	return true
}

func (w *watch) decodeEvent(e event, value any) error {
	if err := json.Unmarshal([]byte(e.data), value); err != nil {
		return w.errorOf(failure{err: fmt.Errorf("an update cannot be decoded: %w", err)})
	}
	return nil
}

// A timedReader runs its timer only during a read, so that a slow loop does not count as silence.
type timedReader struct {
	io.Reader
	timer *time.Timer
	limit time.Duration
}

func (r timedReader) Read(p []byte) (int, error) {
	r.timer.Reset(r.limit)
	defer r.timer.Stop()
	return r.Reader.Read(p)
}

// An eventReader parses a stream of server-sent events.
type eventReader struct {
	lines *bufio.Scanner
	retry *time.Duration // is set by the field of that name
}

func newEventReader(r io.Reader, retry *time.Duration) eventReader {
	lines := bufio.NewScanner(r)
	lines.Buffer(nil, maxResponse)
	lines.Split(func(data []byte, _ bool) (int, []byte, error) { return bufio.ScanLines(data, false) }) // only whole lines
	return eventReader{lines, retry}
}

// next returns the next complete event. One that the end of the stream has cut short is dropped.
func (r eventReader) next() (event, error) {
	var e event
	var data strings.Builder
	for r.lines.Scan() {
		line := r.lines.Text()
		field, value, _ := strings.Cut(line, ":")
		value = strings.TrimPrefix(value, " ")
		switch {
		case line == "" && data.Len() > 0:
			e.data = strings.TrimSuffix(data.String(), "\n")
			return e, nil
		case line == "":
			e = event{}
		case field == "id":
			e.id = value
		case field == "event":
			e.name = value
		case field == "data" && data.Len()+len(value) > maxResponse:
			return event{}, bufio.ErrTooLong
		case field == "data":
			data.WriteString(value + "\n")
		case field == "retry":
			if milliseconds, err := strconv.ParseUint(value, 10, 32); err == nil {
				*r.retry = time.Duration(milliseconds) * time.Millisecond
			}
		}
	}
	return event{}, cmp.Or(r.lines.Err(), io.EOF)
}
