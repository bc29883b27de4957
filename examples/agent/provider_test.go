package main

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/troupe-go/troupe/examples/agent/model"
)

// A provider is the stand-in with checks of the limits. It holds an answer before each word "holdX" until
// that is released, breaks off at the first "drop", and refuses the question "refuse".
type provider struct {
	*httptest.Server
	t        *testing.T
	released sync.Map // by word
	dropped  sync.Once

	arrivalsMu sync.Mutex
	arrivals   []time.Time

	mu        sync.Mutex
	open      map[string][]context.Context // by tenant
	perTenant int
}

func newProvider(t *testing.T) *provider {
	p := &provider{t: t, perTenant: 5, open: map[string][]context.Context{}}
	p.Server = httptest.NewServer(p)
	t.Cleanup(p.Close)
	return p
}

func (p *provider) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	p.arrivalsMu.Lock()
	p.arrivals = append(p.arrivals, time.Now())
	p.arrivalsMu.Unlock()
	var request model.Request
	body, _ := io.ReadAll(r.Body) // a killed node leaves invalid JSON
	err := json.Unmarshal(body, &request)
	if err != nil || request.Messages[len(request.Messages)-1].Content == "refuse" {
		w.WriteHeader(http.StatusBadRequest)
		return
	}
	ctx, end := context.WithCancel(r.Context())
	defer end()
	p.enter(ctx, request.User)
	r = r.WithContext(ctx)
	r.Body = io.NopCloser(bytes.NewReader(body))
	model.StandIn(response{w, p, ctx}, r)
	p.calls(request.User) // waits for enter; [DONE] is not flushed yet
}

// enter fails the test at a call beyond perTenant, unless another's connection is found closed within 5 s:
// a server learns of that late. No call can finish meanwhile.
func (p *provider) enter(call context.Context, tenant string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.open[tenant] = append(p.open[tenant], call)
	for began := time.Now(); p.count(tenant) > p.perTenant && !p.t.Failed(); time.Sleep(10 * time.Millisecond) {
		if time.Since(began) > 5*time.Second {
			p.t.Errorf("%s has %d calls at once", tenant, p.count(tenant))
		}
	}
}

func (p *provider) calls(tenant string) int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.count(tenant)
}

func (p *provider) count(tenant string) (n int) {
	for _, call := range p.open[tenant] {
		if call.Err() == nil {
			n++
		}
	}
	return n
}

// checkRate allows ten grants a second, none before began, whose calls arrive up to 3 s late.
func (p *provider) checkRate(began time.Time) {
	const spacing, late = 100 * time.Millisecond, 3 * time.Second
	p.arrivalsMu.Lock()
	arrivals := slices.Clone(p.arrivals)
	p.arrivalsMu.Unlock()
	var jitter time.Duration
	for j, last := range arrivals {
		if last.Sub(began) < time.Duration(j)*spacing {
			p.t.Fatalf("%d calls in the first %v", j+1, last.Sub(began))
		}
		for i, first := range arrivals[:j] {
			jitter = max(jitter, time.Duration(j-i)*spacing-last.Sub(first))
		}
	}
	p.t.Logf("%d calls, up to %v ahead of an even spacing", len(arrivals), jitter)
	if jitter > late {
		p.t.Errorf("want at most %v", late)
	}
}

func (p *provider) release(word string) { p.released.Store(word, true) }

// A response applies the provider's faults to each event.
type response struct {
	http.ResponseWriter
	p   *provider
	ctx context.Context
}

func (r response) Unwrap() http.ResponseWriter { return r.ResponseWriter }

func (r response) Write(event []byte) (int, error) {
	_, content, _ := strings.Cut(string(event), `"content":"`)
	word, _, _ := strings.Cut(content, " ")
	if word == "drop" {
		r.p.dropped.Do(func() { panic(http.ErrAbortHandler) })
	}
	for strings.HasPrefix(word, "hold") && r.ctx.Err() == nil {
		if _, ok := r.p.released.Load(word); ok {
			break
		}
		time.Sleep(20 * time.Millisecond)
	}
	return r.ResponseWriter.Write(event)
}
