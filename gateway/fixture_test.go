package gateway_test

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/gateway"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/troupetest"
	"github.com/troupe-go/troupe/workflow"
)

type note struct {
	ID    string   `json:"id"`
	Lines []string `json:"lines"`
}

type line struct {
	Text string          `json:"text"`
	Tags map[string]int  `json:"tags,omitempty"`
	Meta json.RawMessage `json:"meta,omitempty"`
}

func (l line) Validate() error {
	if l.Text == "" {
		return errors.New("the text is empty")
	}
	return nil
}

type page struct {
	From   uint8  `json:"from"`
	Suffix string `json:"suffix,omitempty"`
}

const (
	errLocked = entity.Error("the note is locked")
	secret    = "password=hunter2"
)

var (
	notes = entity.Stored[note]("note")
	write = entity.Method(notes, "write", func(n *note, c entity.Ctx, l line) (int, error) {
		switch l.Text {
		case "locked":
			return 0, fmt.Errorf("%w: %s", errLocked, secret)
		case "plain":
			return 0, errors.New(secret)
		case "temporary":
			return 0, fmt.Errorf("%w: %w: %s", entity.ErrTemporary, errLocked, secret)
		case "panic":
			panic(secret)
		case "slow":
			time.Sleep(3 * time.Second)
		case "too slow":
			time.Sleep(time.Minute)
		}
		n.ID, n.Lines = c.ID(), append(n.Lines, l.Text)
		return len(n.Lines), nil
	})
	erase = entity.Method(notes, "erase", func(_ *note, c entity.Ctx, _ entity.None) (none entity.None, _ error) {
		c.Delete()
		return none, nil
	})
	read = entity.View(notes, "read", func(n *note, _ entity.None) (note, error) { return *n, nil })
	show = entity.View(notes, "show", func(n *note, p page) (string, error) {
		if len(n.Lines) == 0 {
			return "", errLocked
		}
		return n.Lines[p.From] + p.Suffix, nil
	})
	ratio = entity.View(notes, "ratio", func(*note, entity.None) (float64, error) { return math.NaN(), nil })

	counters = entity.InMemory[int]("counter")
	count    = entity.Method(counters, "count", func(n *int, _ entity.Ctx, by int) (int, error) { *n += by; return *n, nil })
	current  = entity.View(counters, "current", func(n *int, _ entity.None) (int, error) { return *n, nil })

	voted = workflow.NewSignal[string]("voted")
	poll  = workflow.New("poll", func(w workflow.Ctx, question line) (string, error) {
		first, _ := voted.Wait(w, "first", time.Hour)
		w.SetProgress(map[string]int{"votes": 1})
		second, err := voted.Wait(w, "second", time.Hour)
		return question.Text + first + second, err
	}, workflow.Retention(time.Minute))
)

// A server is an API on a real http.Server, whose connections are pipes so that time is virtual.
type server struct {
	*gateway.API
	t      *testing.T
	notes  *entity.Client[note]
	polls  *workflow.Runs[line, string]
	http   *http.Server
	client *http.Client
	log    lockedBuffer
	accept chan net.Conn
	closed chan struct{}
}

type lockedBuffer struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (b *lockedBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.Write(p)
}

func (b *lockedBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.String()
}

func (s *server) Addr() net.Addr { return &net.TCPAddr{} }
func (s *server) Close() error   { close(s.closed); return nil }

func (s *server) Accept() (net.Conn, error) {
	select {
	case c := <-s.accept:
		return c, nil
	case <-s.closed:
		return nil, net.ErrClosed
	}
}

func (s *server) dial() net.Conn {
	near, far := net.Pipe()
	s.accept <- far
	return near
}

type setup struct {
	authorize func(*http.Request, gateway.Call) error
	change    func(*gateway.API)
	node      func(*troupe.Config)
}

func newServer(t *testing.T, n *troupe.Node, o setup) (*server, error) {
	if o.authorize == nil {
		o.authorize = gateway.AllowAll
	}
	s := &server{API: gateway.New(o.authorize), t: t, accept: make(chan net.Conn), closed: make(chan struct{})}
	if s.Log = slog.New(slog.NewTextHandler(&s.log, nil)); o.change != nil {
		o.change(s.API)
	}
	inMemory, counterErr := counters.Join(n)
	polls, pollErr := poll.Join(n)
	var err error
	if s.notes, err = notes.Join(n); errors.Join(counterErr, pollErr, err) != nil {
		return nil, errors.Join(counterErr, pollErr, err)
	}
	gateway.Post(s.API, "/notes/{id}/write", s.notes, write)
	gateway.Put(s.API, "/notes/{id}", s.notes, write, gateway.OnError(errLocked, http.StatusLocked))
	gateway.Patch(s.API, "/notes/{id}", s.notes, write)
	gateway.Delete(s.API, "/notes/{id}", s.notes, erase)
	gateway.Get(s.API, "/notes/{id}", s.notes, read, gateway.Reauthorize())
	gateway.Get(s.API, "/notes/{id}/show", s.notes, show, gateway.Reauthorize())
	gateway.Get(s.API, "/notes/{id}/ratio", s.notes, ratio, gateway.Reauthorize())
	gateway.Post(s.API, "/unjoined/{id}", nil, write)
	gateway.Post(s.API, "/counters/{id}", inMemory, count)
	gateway.Get(s.API, "/counters/{id}", inMemory, current, gateway.Reauthorize())
	gateway.Start(s.API, "/polls/{id}", polls)
	gateway.Signal(s.API, "/polls/{id}/vote", polls, voted)
	gateway.Signal(s.API, "/polls/{id}/late", polls, voted, gateway.OnError(workflow.ErrFinished, http.StatusAccepted))
	gateway.Status(s.API, "/polls/{id}/run", polls, func(run workflow.Run, _ string) workflow.Run { return run }, gateway.Reauthorize())
	s.polls = polls
	gateway.Status(s.API, "/polls/{id}", polls, func(run workflow.Run, result string) string {
		if result == "panic" {
			panic(secret)
		}
		return string(run.Status) + result
	}, gateway.Reauthorize())
	mux := http.NewServeMux()
	mux.Handle("/v1/", http.StripPrefix("/v1", s.API))
	s.http = &http.Server{ReadTimeout: 20 * time.Second, WriteTimeout: 20 * time.Second, Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasPrefix(r.URL.Path, "/v1/") {
			mux.ServeHTTP(w, r)
		} else {
			s.API.ServeHTTP(w, r)
		}
	})}
	s.http.IdleTimeout = -1 // in virtual time, it could close a connection at the instant of its next request
	s.client = &http.Client{Transport: &http.Transport{
		DialContext:           func(context.Context, string, string) (net.Conn, error) { return s.dial(), nil },
		ExpectContinueTimeout: time.Minute, // without one, it writes a body that the server has refused
	}}
	go func() { _ = s.http.Serve(s) }() // until Close
	t.Cleanup(func() { s.http.Close() })
	return s, nil
}

// onCluster runs a test in virtual time, on nodes that each serve the API.
func onCluster(t *testing.T, nodes int, o setup, test func(*testing.T, *troupetest.Cluster[*server])) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		db := store.NewMemory()
		test(t, troupetest.New(t, nodes, func(n *troupe.Node) (*server, error) { return newServer(t, n, o) }, func(_ int, c *troupe.Config) {
			if c.Store = db; o.node != nil {
				o.node(c)
			}
		}))
	})
}

func onNode(t *testing.T, o setup, test func(*server)) {
	t.Helper()
	onCluster(t, 1, o, func(_ *testing.T, c *troupetest.Cluster[*server]) { test(c.App(0)) })
}

// open sends "VERB path" with headers of the form "Name: value". The path goes out as it is written.
func (s *server) open(request, body string, headers ...string) *http.Response {
	s.t.Helper()
	verb, path, _ := strings.Cut(request, " ")
	r, err := http.NewRequestWithContext(s.t.Context(), verb, "http://api", strings.NewReader(body))
	check(err)
	r.URL.Opaque = path
	for _, h := range headers {
		name, value, _ := strings.Cut(h, ": ")
		r.Header.Add(name, value)
	}
	response, err := s.client.Do(r)
	if err != nil {
		s.t.Fatalf("%s: %v", request, err)
	}
	return response
}

// want checks a response's status, and that its body is text, or its problem's detail contains it.
func (s *server) want(status int, text, request, body string, headers ...string) http.Header {
	s.t.Helper()
	response := s.open(request, body, headers...)
	defer response.Body.Close()
	data, err := io.ReadAll(response.Body)
	check(err)
	matches := strings.TrimSpace(string(data)) == text
	if status >= 400 {
		var p struct {
			Title, Code, Detail string
			Status              int
		}
		matches = json.Unmarshal(data, &p) == nil && p.Status == status && p.Title != "" && strings.Contains(p.Code+": "+p.Detail, text) &&
			response.Header.Get("Content-Type") == "application/problem+json"
	}
	if response.StatusCode != status || !matches || bytes.Contains(data, []byte(secret)) {
		s.t.Errorf("%.80s %.80q: got %d %.300s, want %d %s", request, body, response.StatusCode, data, status, text)
	}
	return response.Header
}

const acceptStream = "Accept: text/event-stream"

type stream struct {
	t *testing.T
	io.Closer
	lines *bufio.Reader
}

func (s *server) stream(path string, headers ...string) stream {
	s.t.Helper()
	response := s.open("GET "+path, "", append(headers, acceptStream)...)
	if response.StatusCode != http.StatusOK || response.Header.Get("Content-Type") != "text/event-stream" {
		s.t.Fatalf("%s: %s with %v", path, response.Status, response.Header)
	}
	events := stream{s.t, response.Body, bufio.NewReader(response.Body)}
	events.want("retry: 1000")
	return events
}

// next returns the lines of an event joined by |, or the error that has ended the stream.
func (s stream) next() string {
	var event []string
	for {
		text, err := s.lines.ReadString('\n')
		if err != nil {
			return err.Error()
		} else if text == "\n" {
			return strings.Join(event, "|")
		}
		event = append(event, strings.TrimSuffix(text, "\n"))
	}
}

func (s stream) want(event string) {
	s.t.Helper()
	if got := s.next(); got != event {
		s.t.Errorf("got the event %s, want %s", got, event)
	}
}

// await skips events until one contains text.
func (s stream) await(text string) {
	s.t.Helper()
	var got string
	for range 20 {
		if got = s.next(); strings.Contains(got, text) {
			return
		}
	}
	s.t.Errorf("no event has %s; the last is %s", text, got)
}
