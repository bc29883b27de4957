package sockets

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/coder/websocket"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/gateway"
	"github.com/troupe-go/troupe/internal/testing/tier"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/troupetest"
)

const reset = `{"reset":true}`

func said(text any) string { return fmt.Sprintf(`{"push":"said","value":"%v"}`, text) }
func boardAt(x int) string { return fmt.Sprintf(`{"view":"board","value":%d}`, x) }

// size returns a tenth of n in a short run.
func size(n int) int {
	if tier.Short() {
		return n / 10
	}
	return n
}

// settle lets frames arrive.
func settle() {
	time.Sleep(100 * time.Millisecond)
	synctest.Wait()
}

func equal[V comparable](t *testing.T, what string, got, want V) {
	t.Helper()
	if got != want {
		t.Errorf("%s: got %v, want %v", what, got, want)
	}
}

// A record is a list of texts that is safe for concurrent use.
type record struct {
	mu    sync.Mutex
	texts []string
}

func (r *record) Write(p []byte) (int, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.texts = append(r.texts, string(p))
	return len(p), nil
}

func (r *record) take() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	texts := r.texts
	r.texts = nil
	return texts
}

type setup struct {
	game         *game
	first        *game // replaces game on node 0
	started      int   // the number of the node
	store        store.Store
	firstHost    int // earlier nodes host no room
	maxFrame     int // of the nodes
	authenticate func(*http.Request, gateway.Call) (player, error)
	change       func(*server)
}

func byQuery(r *http.Request, _ gateway.Call) (player, error) {
	return player{Name: r.URL.Query().Get("as")}, nil
}

// A server is the API of one node. All tests use the room "a".
type server struct {
	*gateway.API
	listener
	t     *testing.T
	game  *game
	rooms *entity.Client[room]
	http  *http.Server
	log   record
}

func newServer(t *testing.T, n *troupe.Node, o setup) *server {
	g := o.game
	if o.first != nil && o.started == 0 {
		g = o.first
	}
	s := &server{API: gateway.Authenticated(o.authenticate), listener: listener{make(chan net.Conn), make(chan struct{})}, t: t, game: g}
	s.Log = slog.New(slog.NewTextHandler(&s.log, nil))
	s.rooms = must(g.Join(n, entity.Sharding{Role: "host", Shards: 2}))
	s.http = &http.Server{Handler: s.API, ReadTimeout: time.Second, WriteTimeout: time.Minute}
	common := []entity.Operation[room]{g.say, g.whisper, g.move, g.write, g.said}
	gateway.Socket(s.API, "/{id}/chat", s.rooms, common, gateway.OnError(errBanned, 403), gateway.Reauthorize())
	gateway.Socket(s.API, "/{id}/board", s.rooms, append(common, g.board), gateway.OnError(errBanned, 403), gateway.Reauthorize())
	gateway.Socket(s.API, "/{id}/seat", s.rooms, append(common, g.seat), gateway.Reauthorize())
	gateway.Socket(s.API, "/{id}/text", s.rooms, append(common, g.text), gateway.Reauthorize())
	gateway.Post(s.API, "/{id}/move", s.rooms, g.move)
	if o.change != nil {
		o.change(s)
	}
	go func() { _ = s.http.Serve(s.listener) }() // until Close
	t.Cleanup(func() { s.http.Close() })
	return s
}

type cluster = troupetest.Cluster[*server]

func onCluster(t *testing.T, nodes int, o setup, test func(*testing.T, *cluster)) {
	t.Helper()
	if o.game == nil {
		o.game = inMemory
	}
	if o.authenticate == nil {
		o.authenticate = byQuery
	}
	synctest.Test(t, func(t *testing.T) {
		if o.store == nil {
			o.store = store.NewMemory()
		}
		configure := func(i int, c *troupe.Config) {
			c.Store, o.started = o.store, i
			c.MaxFrame = o.maxFrame
			if i >= o.firstHost {
				c.Roles = []string{"host"}
			}
		}
		test(t, troupetest.New(t, nodes, func(n *troupe.Node) (*server, error) { return newServer(t, n, o), nil }, configure))
	})
}

func onNode(t *testing.T, o setup, test func(*testing.T, *server)) {
	t.Helper()
	onCluster(t, 1, o, func(t *testing.T, c *cluster) { test(t, c.App(0)) })
}

func (s *server) room() room   { return must(s.game.state(s.t.Context(), s.rooms, "a", entity.None{})) }
func (s *server) say(text any) { must(s.game.say(s.t.Context(), s.rooms, "a", fmt.Sprint(text))) }

func (s *server) wantLists(lists ...string) {
	s.t.Helper()
	settle()
	equal(s.t, "the presence lists", fmt.Sprintf("%q", s.room().Lists), fmt.Sprintf("%q", lists))
}

// A client records the frames of a socket, and then its close code as "closed 1000", or "closed -1" without one.
type client struct {
	t        *testing.T
	ws       *websocket.Conn // nil if the upgrade was refused
	pipe     *pipe
	response *http.Response
	frames   record
}

// connect takes headers as pairs of a name and a value.
func (s *server) connect(path string, headers ...string) *client {
	c := &client{t: s.t, pipe: s.dial(s.t.Context())}
	transport := &http.Transport{DialContext: func(context.Context, string, string) (net.Conn, error) { return c.pipe, nil }}
	options := &websocket.DialOptions{HTTPClient: &http.Client{Transport: transport}, HTTPHeader: http.Header{}}
	for pair := range slices.Chunk(headers, 2) {
		options.HTTPHeader.Set(pair[0], pair[1])
	}
	c.ws, c.response, _ = websocket.Dial(s.t.Context(), "ws://api"+path, options) // the response has the error
	if c.ws != nil {
		go c.read()
	}
	return c
}

// join connects, and waits for the reset and the given views.
func (s *server) join(path string, views ...string) *client {
	s.t.Helper()
	c := s.connect(path)
	s.room() // a new cluster must place its shard
	c.want(append([]string{reset}, views...)...)
	return c
}

func (c *client) read() {
	defer func() { _ = c.ws.CloseNow() }()
	c.ws.SetReadLimit(-1)
	for {
		_, frame, err := c.ws.Read(context.Background())
		if err != nil {
			fmt.Fprintf(&c.frames, "closed %d", websocket.CloseStatus(err))
			return
		}
		must(c.frames.Write(frame[:min(len(frame), 300)]))
	}
}

func (c *client) send(frames ...string) {
	for _, frame := range frames {
		check(c.ws.Write(context.Background(), websocket.MessageText, []byte(frame)))
	}
}

// take returns the new frames, without the signs of life.
func (c *client) take() []string {
	return slices.DeleteFunc(c.frames.take(), func(frame string) bool { return frame == "{}" })
}

// has checks that each new frame contains its text, and that there is no other.
func (c *client) has(texts ...string) {
	c.t.Helper()
	match(c.t, c.take(), texts...)
}

func (c *client) want(texts ...string) {
	c.t.Helper()
	settle()
	c.has(texts...)
}

func match(t *testing.T, frames []string, texts ...string) {
	t.Helper()
	if !slices.EqualFunc(frames, texts, strings.Contains) {
		t.Fatalf("got %d frames %.900s, want %d with %.900s", len(frames), fmt.Sprint(frames), len(texts), fmt.Sprint(texts))
	}
}

// only returns the frames whose first field has a name. Frames of different kinds have no order.
func only(field string, frames []string) []string {
	return slices.DeleteFunc(slices.Clone(frames), func(frame string) bool { return !strings.HasPrefix(frame, `{"`+field) })
}
