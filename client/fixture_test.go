package client_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/client"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/gateway"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/troupetest"
	"github.com/troupe-go/troupe/workflow"
)

type account struct {
	ID    string `json:"id"`
	Cents int    `json:"cents"`
}

type change struct {
	Cents int           `json:"cents"`
	Takes time.Duration `json:"takes,omitempty"`
}

const (
	errOverdrawn = entity.Error("overdrawn")
	errFrozen    = entity.Error("frozen")
	errDeclined  = entity.Error("declined")
)

func (c change) Validate() error {
	if c.Takes < 0 {
		return fmt.Errorf("takes: %w (%w)", errFrozen, errors.Join(errDeclined))
	}
	return nil
}

func (a *account) apply(c entity.Ctx, by change) (account, error) {
	time.Sleep(by.Takes)
	if a.Cents+by.Cents < 0 {
		return account{}, fmt.Errorf("%w by %d", errOverdrawn, -by.Cents)
	}
	a.ID, a.Cents = c.ID(), a.Cents+by.Cents
	return *a, nil
}

func (a *account) show(entity.None) (account, error) {
	if a.Cents == 13 {
		return account{}, errFrozen
	}
	return *a, nil
}

var (
	accounts = entity.Stored[account]("account")
	apply    = entity.Method(accounts, "apply", (*account).apply)
	show     = entity.View(accounts, "show", (*account).show)
	erase    = entity.Method(accounts, "erase", func(_ *account, c entity.Ctx, none entity.None) (entity.None, error) {
		c.Delete()
		return none, nil
	})

	tallies    = entity.InMemory[account]("tally")
	applyTally = entity.Method(tallies, "apply", (*account).apply)
	showTally  = entity.View(tallies, "show", (*account).show)

	approved = workflow.NewSignal[bool]("approved")
	loan     = workflow.New("loan", func(w workflow.Ctx, cents int) (int, error) {
		ok, err := approved.Wait(w, "approval", 24*time.Hour)
		if err == nil && !ok {
			err = fmt.Errorf("%w by the clerk", errDeclined)
		}
		return cents, err
	})
)

// A fault stands between the client and the gateway for one request.
type fault func(w http.ResponseWriter, r *http.Request, api http.Handler)

func pass(w http.ResponseWriter, r *http.Request, api http.Handler) { api.ServeHTTP(w, r) }

func loseRequest(http.ResponseWriter, *http.Request, http.Handler) { panic(http.ErrAbortHandler) }

func loseResponse(_ http.ResponseWriter, r *http.Request, api http.Handler) {
	api.ServeHTTP(httptest.NewRecorder(), r)
	panic(http.ErrAbortHandler)
}

func cutResponse(w http.ResponseWriter, r *http.Request, api http.Handler) {
	whole := httptest.NewRecorder()
	api.ServeHTTP(whole, r)
	maps.Copy(w.Header(), whole.Header())
	w.WriteHeader(whole.Code)
	fmt.Fprint(w, whole.Body.String()[:1])
	w.(http.Flusher).Flush()
	panic(http.ErrAbortHandler)
}

func withholdResponse(_ http.ResponseWriter, r *http.Request, api http.Handler) {
	api.ServeHTTP(httptest.NewRecorder(), r)
	<-r.Context().Done()
}

// replaceResponse is a proxy that has lost its connection to the node.
func replaceResponse(status int) fault {
	return func(w http.ResponseWriter, r *http.Request, api http.Handler) {
		api.ServeHTTP(httptest.NewRecorder(), r)
		http.Error(w, "upstream reset", status)
	}
}

// answer responds in place of the gateway, with pairs of header names and values.
func answer(status int, body string, header ...string) fault {
	return func(w http.ResponseWriter, _ *http.Request, _ http.Handler) {
		for i := 0; i < len(header); i += 2 {
			w.Header().Set(header[i], header[i+1])
		}
		w.WriteHeader(status)
		fmt.Fprint(w, body)
	}
}

// A site is a cluster in virtual time, whose connections are pipes to its first running node.
type site struct {
	t       *testing.T
	ctx     context.Context
	cluster *troupetest.Cluster[*node]
	http    *http.Client
	c       *client.Client

	mu       sync.Mutex
	faults   []fault
	requests []http.Header
}

type node struct {
	server   http.Server
	loans    *workflow.Runs[int, int]
	speeches *workflow.Runs[string, int]
	scripts  *workflow.Runs[[][]scriptLine, int]
	accounts *entity.Client[account]
	accepted chan net.Conn
	closed   chan struct{}
}

func (n *node) Addr() net.Addr { return &net.TCPAddr{} }
func (n *node) Close() error   { close(n.closed); return nil }

func (n *node) Accept() (net.Conn, error) {
	select {
	case c := <-n.accepted:
		return c, nil
	case <-n.closed:
		return nil, net.ErrClosed
	}
}

func authorize(r *http.Request, call gateway.Call) error {
	switch {
	case r.Header.Get("Authorization") != "Bearer ann":
		return gateway.ErrUnauthenticated
	case call.ID == "bob":
		return errors.New("it belongs to Bob")
	}
	return nil
}

func (s *site) start(member *troupe.Node) (*node, error) {
	stored, accountErr := accounts.Join(member)
	inMemory, tallyErr := tallies.Join(member)
	loans, loanErr := loan.Join(member)
	speeches, speechErr := speech.Join(member)
	scripts, scriptErr := script.Join(member)
	if err := errors.Join(accountErr, tallyErr, loanErr, speechErr, scriptErr, lines.Join(member)); err != nil {
		return nil, err
	}
	api := gateway.New(authorize)
	api.Log = slog.New(slog.DiscardHandler)
	gateway.Post(api, "/accounts/{id}", stored, apply)
	gateway.Put(api, "/accounts/{id}", stored, apply, gateway.OnError(errOverdrawn, http.StatusTooManyRequests))
	gateway.Patch(api, "/accounts/{id}", stored, apply)
	gateway.Delete(api, "/accounts/{id}", stored, erase)
	gateway.Get(api, "/accounts/{id}", stored, show, gateway.Reauthorize())
	gateway.Post(api, "/tallies/{id}", inMemory, applyTally)
	gateway.Get(api, "/tallies/{id}", inMemory, showTally, gateway.Reauthorize())
	gateway.Status(api, "/loans/{id}", loans, func(run workflow.Run, _ int) workflow.Status { return run.Status }, gateway.Reauthorize())
	gateway.Run(api, "/loans/{id}", loans)
	gateway.Start(api, "/loans/{id}/start", loans)
	gateway.Signal(api, "/loans/{id}/approve", loans, approved)
	gateway.Cancel(api, "/loans/{id}/cancel", loans)
	gateway.Stream(api, "/speeches/{id}", speeches, lines, gateway.Reauthorize())
	gateway.Stream(api, "/scripts/{id}", scripts, lines, gateway.Reauthorize())

	n := &node{loans: loans, speeches: speeches, scripts: scripts, accounts: stored, accepted: make(chan net.Conn), closed: make(chan struct{})}
	n.server.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { s.next(r)(w, r, http.StripPrefix("/v1", api)) })
	go func() { _ = n.server.Serve(n) }() // until Close
	s.t.Cleanup(func() { n.server.Close() })
	return n, nil
}

func (s *site) next(r *http.Request) fault {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.requests = append(s.requests, r.Header)
	if len(s.faults) == 0 {
		return pass
	}
	f := s.faults[0]
	s.faults = s.faults[1:]
	return f
}

// inject sets the faults of the next requests, and forgets the former requests.
func (s *site) inject(faults ...fault) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.faults, s.requests = faults, nil
}

func (s *site) wantRequests(want int) {
	s.t.Helper()
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.requests) != want {
		s.t.Errorf("%d requests, want %d: %v", len(s.requests), want, s.requests)
	}
}

func (s *site) dial(context.Context, string, string) (net.Conn, error) {
	near, far := net.Pipe()
	for i := range s.cluster.Size() {
		n := s.cluster.App(i)
		select {
		case n.accepted <- far:
			return near, nil
		case <-n.closed:
		}
	}
	return nil, syscall.ECONNREFUSED
}

func (s *site) kill(i int) {
	s.cluster.App(i).server.Close()
	s.cluster.Kill(i)
}

func (s *site) client(options ...client.Option) *client.Client {
	return client.New("http://api/v1/", append([]client.Option{client.HTTPClient(s.http), client.Bearer("ann")}, options...)...)
}

// within returns a context with a timeout.
func (s *site) within(d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(s.ctx, d)
	s.t.Cleanup(cancel)
	return ctx
}

func onSite(t *testing.T, nodes int, test func(*site)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		s, db := &site{t: t, ctx: t.Context()}, store.NewMemory()
		s.cluster = troupetest.New(t, nodes, s.start, func(_ int, c *troupe.Config) { c.Store = db })
		s.http = &http.Client{Transport: &http.Transport{DialContext: s.dial}}
		s.c = s.client()
		test(s)
	})
}

func (s *site) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *site) wantCents(path string, want int) {
	s.t.Helper()
	s.inject()
	if got, err := client.Get[account](s.ctx, s.c, path); got.Cents != want || err != nil {
		s.t.Errorf("%s has %d, %v; want %d", path, got.Cents, err, want)
	}
}

var knownErrors = []error{
	client.ErrOutcomeUnknown, client.ErrNotHandled, client.ErrRejected, client.ErrInvalid, client.ErrUnauthenticated, client.ErrForbidden,
	client.ErrKeyReused, client.ErrNotFound, client.ErrOtherInput, client.ErrFinished, client.ErrFull, client.ErrRunFailed,
	client.ErrCancelled, client.ErrDeadline, client.ErrTerminated, context.Canceled, context.DeadlineExceeded, errOverdrawn, errFrozen, errDeclined,
}

// wantError checks that err is each of want, and no other of knownErrors.
func (s *site) wantError(err error, want ...error) {
	s.t.Helper()
	if !errors.As(err, new(*client.Error)) {
		s.t.Errorf("got %v, want a *client.Error", err)
	}
	texts := map[string]bool{}
	for _, target := range want {
		texts[target.Error()] = true
	}
	for _, target := range append(want, knownErrors...) {
		if got := errors.Is(err, target); got != texts[target.Error()] {
			s.t.Errorf("errors.Is(%q, %q) is %t", err, target, got)
		}
	}
}
