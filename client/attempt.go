package client

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"
)

const (
	maxResponse = 64 << 20 // also of an event
	maxProblem  = 64 << 10
	minDelay    = 100 * time.Millisecond
	maxDelay    = 5 * time.Second
)

var errSilent = errors.New("no response within the attempt's timeout")

// An effect is what one attempt shows about its call.
type effect int

const (
	none     effect = iota // this attempt had no effect; an earlier one may have
	possible               // it may have had its effect
	settled                // the response is the call's outcome, whichever attempt has caused it
)

// A failure is an attempt without a result.
type failure struct {
	status       int
	code, detail string
	causes       []string
	err          error
	effect       effect
	temporary    bool // a repeat may succeed
	provisional  bool // the refusal of a socket may be an outage of its authorization
	retryAfter   time.Duration
}

func (f failure) overloaded() bool { return f.code == "overloaded" }

// endedBy adds the error of the call's context to its last failure.
func (f failure) endedBy(ctx context.Context) failure {
	ended := ctx.Err()
	if cause := context.Cause(ctx); !errors.Is(cause, ended) {
		ended = fmt.Errorf("%w: %w", ended, cause)
	}
	if f.err != nil {
		ended = fmt.Errorf("%w; %w", f.err, ended)
	}
	f.err, f.temporary = ended, true
	return f
}

// send makes one request. It returns a response only of the class 2xx, or of an upgrade.
func (w *call) send(ctx context.Context, header http.Header) (*http.Response, *failure) {
	r, err := w.request(ctx, header)
	if err != nil {
		return nil, &failure{err: err}
	}
	var dialing, connected atomic.Bool // a custom transport may report neither
	r = r.WithContext(httptrace.WithClientTrace(r.Context(), &httptrace.ClientTrace{
		GetConn: func(string) { dialing.Store(true) },
		GotConn: func(httptrace.GotConnInfo) { connected.Store(true) },
	}))
	response, err := w.client.http.Do(r)
	if err != nil {
		f := interrupted(ctx, err)
		if dialing.Load() && !connected.Load() {
			f.effect = none
			f.temporary = !errors.As(err, new(*tls.CertificateVerificationError)) && !errors.Is(err, http.ErrSchemeMismatch)
		}
		return nil, f
	}
	upgraded := response.StatusCode == http.StatusSwitchingProtocols && header.Get("Upgrade") != ""
	if response.StatusCode/100 == 2 || upgraded {
		return response, nil
	}
	defer response.Body.Close()
	body, err := io.ReadAll(io.LimitReader(response.Body, maxProblem))
	if err != nil {
		return nil, interrupted(ctx, err)
	}
	f := failureOf(response.StatusCode, body)
	f.retryAfter = retryAfter(response.Header)
	return nil, f
}

// request also checks what package http would refuse in every attempt.
func (w *call) request(ctx context.Context, header http.Header) (*http.Request, error) {
	if err := cmp.Or(w.client.invalid, w.invalid); err != nil {
		return nil, err
	}
	if !strings.HasPrefix(w.path, "/") || strings.Contains(w.path, "#") {
		return nil, errors.New("the path must begin with / and be escaped: build it with Path")
	}
	r, err := http.NewRequestWithContext(ctx, w.method, w.client.base+w.path, nil)
	if err != nil {
		return nil, withoutURL(err)
	}
	r.Header = header
	if w.body != nil { // without GetBody, which would let package http repeat a keyed request unseen
		r.Body, r.ContentLength = io.NopCloser(bytes.NewReader(w.body)), int64(len(w.body))
	}
	for _, prepare := range w.client.prepare {
		if err := prepare(r); err != nil {
			return nil, err
		}
	}
	for name, values := range r.Header {
		if strings.ContainsFunc(strings.Join(values, ""), func(c rune) bool { return c < ' ' && c != '\t' || c == 0x7f }) {
			return nil, fmt.Errorf("the header %s has a control character, such as a newline", name)
		}
	}
	return r, nil
}

// withoutURL keeps a password of the base URL out of an error.
func withoutURL(err error) error {
	if u, ok := errors.AsType[*url.Error](err); ok {
		return u.Err
	}
	return err
}

// interrupted is the failure of a connection. ctx is that of the attempt.
func interrupted(ctx context.Context, err error) *failure {
	if errors.Is(context.Cause(ctx), errSilent) {
		err = errSilent // which must not pass for the caller's deadline
	}
	return &failure{err: withoutURL(err), effect: possible, temporary: true}
}

func readBody(ctx context.Context, response *http.Response) ([]byte, *failure) {
	body, err := io.ReadAll(io.LimitReader(response.Body, maxResponse+1))
	if err != nil {
		return nil, interrupted(ctx, err)
	}
	if len(body) > maxResponse {
		return nil, &failure{status: response.StatusCode, err: errors.New("the response exceeds 64 MiB"), effect: possible}
	}
	return body, nil
}

// failureOf classifies a response that is no success. Only the gateway's own 503 shows that a request
// had no effect: a proxy also answers 503 when it loses its connection to a node.
func failureOf(status int, body []byte) *failure {
	var problem struct {
		Status       int
		Code, Detail string
		Causes       []string
	}
	f := &failure{status: status}
	if json.Unmarshal(body, &problem) == nil && problem.Status == status {
		f.code, f.detail, f.causes = problem.Code, problem.Detail, problem.Causes
	}
	switch {
	case status == http.StatusServiceUnavailable && slices.Contains([]string{"not-handled", "overloaded", "skipped"}, f.code),
		status == http.StatusTooManyRequests && !settles(f.code),
		status == http.StatusRequestTimeout && !settles(f.code):
		f.temporary = true
	case status >= http.StatusInternalServerError:
		f.effect = possible
		f.temporary = status >= http.StatusBadGateway && status != http.StatusHTTPVersionNotSupported
	case settles(f.code):
		f.effect = settled
	}
	return f
}

// settles reports whether every attempt of a call gets the problem with this code.
func settles(code string) bool {
	return code == "rejected" || code == "key-reused" || code == "conflict" || code == "finished" || strings.HasPrefix(code, "run-")
}

// retryAfter reads a number of seconds or a date, which it compares with the server's own clock.
func retryAfter(header http.Header) time.Duration {
	value := header.Get("Retry-After")
	if seconds, err := strconv.ParseUint(value, 10, 32); err == nil {
		return time.Duration(seconds) * time.Second
	}
	at, err := http.ParseTime(value)
	if err != nil {
		return 0
	}
	now, err := http.ParseTime(header.Get("Date"))
	if err != nil {
		now = time.Now()
	}
	return max(at.Sub(now), 0)
}

// A backoff doubles its delay from minDelay to maxDelay.
type backoff struct{ delay time.Duration }

// next returns a delay of at least the given time. It is partly random, so that the clients of a failed
// node do not return together.
func (b *backoff) next(least time.Duration) time.Duration {
	b.delay = min(max(2*b.delay, minDelay), maxDelay)
	return max(least, b.delay/2) + rand.N(b.delay/2)
}

func sleep(ctx context.Context, d time.Duration) {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-ctx.Done():
	}
}
