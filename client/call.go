package client

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"reflect"
	"time"
)

// Get returns the result of a view, or the status of a run.
func Get[R any](ctx context.Context, c *Client, path string) (result R, err error) {
	err = (&call{client: c, method: http.MethodGet, path: path}).do(ctx, &result)
	return result, err
}

// Post calls an operation and returns its result. The argument is sent as JSON, and nil as {}.
func Post[R any](ctx context.Context, c *Client, path string, argument any, options ...CallOption) (result R, err error) {
	err = c.write(http.MethodPost, path, argument, options).do(ctx, &result)
	return result, err
}

// Put is [Post] with the verb PUT.
func Put[R any](ctx context.Context, c *Client, path string, argument any, options ...CallOption) (result R, err error) {
	err = c.write(http.MethodPut, path, argument, options).do(ctx, &result)
	return result, err
}

// Patch is [Post] with the verb PATCH.
func Patch[R any](ctx context.Context, c *Client, path string, argument any, options ...CallOption) (result R, err error) {
	err = c.write(http.MethodPatch, path, argument, options).do(ctx, &result)
	return result, err
}

// Delete is [Post] with the verb DELETE.
func Delete[R any](ctx context.Context, c *Client, path string, argument any, options ...CallOption) (result R, err error) {
	err = c.write(http.MethodDelete, path, argument, options).do(ctx, &result)
	return result, err
}

// Send posts a request and returns once it is stored. It starts, signals or cancels a run. For an
// operation of a durable entity it stores the call, and does not learn of a later rejection.
func Send(ctx context.Context, c *Client, path string, argument any, options ...CallOption) error {
	w := c.write(http.MethodPost, path, argument, options)
	w.async = true
	return w.do(ctx, new(json.RawMessage))
}

// Run starts a run through a route of gateway.Run, and waits for its result until ctx ends. The run
// then goes on, and another Run with the same path and input waits for it again.
func Run[R any](ctx context.Context, c *Client, path string, input any) (result R, err error) {
	w := c.write(http.MethodPost, path, input, nil)
	w.waits = true
	err = w.do(ctx, &result)
	return result, err
}

// A CallOption changes one write.
type CallOption func(*call)

// Key sets the idempotency key, which is otherwise random. Use it to repeat a call after
// [ErrOutcomeUnknown], or after a restart of this program. It must not be empty. In an HTTP header,
// spaces or double quotes around it are not part of it. A socket sends it unchanged.
func Key(key string) CallOption {
	return func(w *call) {
		w.key = key
		if key == "" {
			w.invalid = errors.New("the key is empty")
		}
	}
}

// Once never repeats an attempt that may have taken effect. Use it for a handler that is no gateway's
// and ignores keys.
func Once() CallOption { return func(w *call) { w.once = true } }

const (
	// defaultTimeout limits a call whose context has no deadline.
	defaultTimeout = time.Minute
	// repeatWithin is below an hour, the shortest time for which a service remembers a key.
	repeatWithin = 50 * time.Minute
)

// A call is a request with all its attempts.
type call struct {
	client       *Client
	method, path string
	body         []byte // nil for a read
	key          string
	invalid      error       // why it cannot be sent
	socket       *Socket     // nil over HTTP; otherwise method is the entity's
	queued       *queuedCall // its place among the socket's calls
	inexact      []float64   // the numbers in a socket's argument that may be rounded integers

	async, waits, once bool
	renewed            bool // it has had its socket reconnect for fresh credentials

	// unsettled is when the first attempt that may have taken effect was sent, or zero. It is read
	// from the wall clock, which goes on while this machine sleeps.
	unsettled time.Time
}

func (c *Client) write(method, path string, argument any, options []CallOption) *call {
	w := &call{client: c, method: method, path: path, key: rand.Text(), body: []byte("{}")}
	if argument != nil {
		w.body, w.invalid = json.Marshal(argument)
	}
	for _, o := range options {
		o(w)
	}
	return w
}

// do makes attempts until one is final, and decodes the response into what result points to.
func (w *call) do(ctx context.Context, result any) error {
	if _, limited := ctx.Deadline(); !limited && !w.waits {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, defaultTimeout)
		defer cancel()
	}
	var delay backoff
	var last failure
	for ctx.Err() == nil {
		if w.keyMayHaveExpired() {
			return w.errorOf(last)
		}
		sent := time.Now()
		f := w.attempt(ctx, result)
		if f == nil {
			w.client.retries.succeeded(last.overloaded())
			return nil
		}
		if f.effect == possible && w.body != nil && w.unsettled.IsZero() {
			w.unsettled = sent.Round(0)
		}
		if !f.temporary || w.once && !w.unsettled.IsZero() {
			return w.errorOf(*f)
		}
		if ctx.Err() != nil {
			break // the former failure says more than this interruption
		}
		last = *f
		if f.status != http.StatusAccepted {
			w.retrying(last)
		} else if time.Since(sent) > maxDelay/10 {
			delay = backoff{} // the gateway has done the waiting
		}
		if f.overloaded() {
			w.client.retries.await(ctx, &delay, f.retryAfter)
		} else {
			sleep(ctx, delay.next(f.retryAfter))
		}
	}
	return w.errorOf(last.endedBy(ctx))
}

// keyMayHaveExpired does not apply to a run, whose ID deduplicates its start.
func (w *call) keyMayHaveExpired() bool {
	return !w.waits && !w.unsettled.IsZero() && time.Since(w.unsettled) > repeatWithin
}

func (w *call) retrying(f failure) {
	if w.client.onRetry != nil {
		w.client.onRetry(w.errorOf(f))
	}
}

func (w *call) attempt(ctx context.Context, result any) *failure {
	if w.socket != nil {
		return w.socket.attempt(ctx, w, result)
	}
	ctx, cancel := context.WithTimeoutCause(ctx, w.client.attemptTimeout, errSilent)
	defer cancel()
	header := http.Header{"Accept": {"application/json"}}
	if w.body != nil {
		header.Set("Content-Type", "application/json")
		header.Set("Idempotency-Key", w.key)
	}
	if !w.unsettled.IsZero() {
		header.Set("Idempotency-Repeat", "1") // a route that ignores keys refuses it
	}
	if w.async {
		header.Set("Prefer", "respond-async")
	}
	response, f := w.send(ctx, header)
	if f != nil {
		return f
	}
	defer response.Body.Close()
	body, f := readBody(ctx, response)
	if f != nil {
		return f
	}
	return w.decode(response, body, result)
}

// decode reads a response of the class 2xx.
func (w *call) decode(response *http.Response, body []byte, result any) *failure {
	f := &failure{status: response.StatusCode, effect: possible}
	if response.StatusCode != http.StatusAccepted || w.async {
		if err := json.Unmarshal(body, result); err != nil {
			f.err = fmt.Errorf("the result cannot be decoded: %w", err)
			return f
		}
		return nil
	}
	waitingRoute := response.Header.Get("Retry-After") != ""
	switch {
	case w.waits && waitingRoute:
		f.temporary, f.retryAfter = true, retryAfter(response.Header)
		f.err = errors.New("the run has started, and has not finished")
	case w.waits:
		f.err = errors.New("the run has started, but the route does not wait for it: serve it with gateway.Run")
	case !waitingRoute && reflect.TypeOf(result).Elem().Size() == 0:
		return nil
	default:
		f.err = errors.New("the request is stored, but has no result yet: use Run or Send")
	}
	return f
}
