//go:build full || acceptance

package e2e

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/coder/websocket"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/gateway"
	"github.com/troupe-go/troupe/manage"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/troupetest"
	"github.com/troupe-go/troupe/workflow"
)

var (
	lockerType = entity.Stored[string]("locker")
	fillLocker = entity.Method(lockerType, "fill", func(content *string, _ entity.Ctx, item string) (int, error) {
		*content = item
		if item == "piano" {
			*content = strings.Repeat(item, 1<<18)
		}
		return 0, map[string]error{"unpaid": errDeclined, "foreign": errNoTariff}[item]
	})
	weighLocker = entity.View(lockerType, "weigh", func(*string, string) (int, error) { panic("no scale") })
	dropOff     = workflow.New("drop", func(w workflow.Ctx, item string) (int, error) {
		return workflow.Call(w, "fill", fillLocker, w.ID(), item)
	})
	// inspect ends with an error of the application, or with one of Troupe's for a mistake in the code.
	inspect = workflow.New("inspect", func(w workflow.Ctx, item string) (int, error) {
		return workflow.Step(w, "open", func(ctx context.Context) (int, error) {
			ctx = entity.Repeatable(ctx)
			switch item {
			case "heavy":
				return weighLocker(ctx, lockerType.From(ctx), w.ID(), item)
			case "metered":
				return tick(ctx, meters.From(ctx), w.ID(), 1)
			case "nameless":
				return fillLocker(ctx, lockerType.From(ctx), "", item)
			}
			return fillLocker(ctx, lockerType.From(ctx), w.ID(), item)
		}, entity.Attempts(1))
	})
)

// A constrainedStore refuses to commit a locker with fireworks.
type constrainedStore struct{ *store.Memory }

func (s constrainedStore) Commit(ctx context.Context, b driver.Batch) error {
	for i, w := range b.Writes {
		if w.Snapshot != nil && bytes.Contains(w.Snapshot.Data, []byte("fireworks")) {
			return driver.Refusals{i: fmt.Errorf("%w: check constraint", store.ErrBadArgument)}
		}
	}
	return s.Memory.Commit(ctx, b)
}

// lockers is a service whose method can be reached in many ways.
type lockers struct {
	*troupetest.Cluster[parcelNode]
	t *testing.T
}

func withLockers(t *testing.T, nodes int, f func(lockers)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		db := constrainedStore{store.NewMemory()}
		c := troupetest.New(t, nodes, func(n *troupe.Node) (a parcelNode, err error) {
			if a.ctx, err = entity.Join(t.Context(), n, entity.Sharding{Shards: 3 * nodes}, lockerType, dropOff, inspect); err != nil {
				return a, err
			}
			api := gateway.New(gateway.AllowAll)
			api.Log, a.api = n.Log(), api
			for _, status := range []int{401, 403, 404, 429} {
				gateway.Post(api, fmt.Sprint("/", status, "/{id}"), lockerType.From(a.ctx), fillLocker, gateway.OnError(errDeclined, status))
			}
			gateway.Socket(api, "/live/{id}", lockerType.From(a.ctx), []entity.Operation[string]{fillLocker})
			a.Handler, err = manage.Handler(n, manage.Options{})
			return a, err
		}, func(_ int, c *troupe.Config) { c.Store, c.Log = db, slog.New(slog.DiscardHandler) })
		time.Sleep(10 * time.Second)
		f(lockers{c, t})
	})
}

func (s lockers) post(node int, path, item string) {
	s.App(node).api.ServeHTTP(httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, path, strings.NewReader(`"`+item+`"`)))
}

func (s lockers) want(path, pattern string, found bool) {
	s.t.Helper()
	w := httptest.NewRecorder()
	s.App(0).ServeHTTP(w, httptest.NewRequest(http.MethodGet, path, nil))
	if body := w.Body.Bytes(); regexp.MustCompile(pattern).Match(body) != found {
		s.t.Errorf("%s has %s: %t, in %s", path, pattern, !found, body[max(0, len(body)-2500):])
	}
}

func TestAFailureCountsHoweverTheMethodIsReached(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ way, item, problem string }{
		{"watch", "", "method locker/weigh: .*no scale"},
		{"call", "piano", "method locker/fill: .*too large"},
		{"durable call", "piano", "method locker/fill: .*too large"},
		{"run", "piano", "method locker/fill: .*too large.*run drop: .*too large"},
		{"call", "fireworks", "method locker/fill: .*check constraint"},
		{"send", "fireworks", "method locker/fill: .*check constraint"},
		{"durable send", "fireworks", "method locker/fill: .*check constraint"},
	} {
		t.Run(tt.way+" "+tt.item, func(t *testing.T) {
			withLockers(t, 1, func(s lockers) {
				ctx := s.App(0).ctx
				for i := range 14 {
					to, id := lockerType.From(ctx), fmt.Sprint(i)
					switch tt.way {
					case "watch":
						for range weighLocker.Watch(ctx, to, id, "", 0) {
							break
						}
					case "call":
						_, _ = fillLocker(ctx, to, id, tt.item)
					case "durable call":
						_, _ = fillLocker.CallDurable(ctx, to, id, tt.item)
					case "send":
						succeed(s.t, fillLocker.Tell(ctx, to, id, tt.item))
					case "durable send":
						succeed(s.t, fillLocker.SendDurable(ctx, to, id, tt.item))
					case "run":
						succeed(s.t, dropOff.From(ctx).Start(ctx, id, tt.item))
					}
					time.Sleep(4 * time.Second)
				}
				s.want(overviewPath, tt.problem, true)
				s.want(activityPath, `"outcomes":\[[1-9]`, false)
			})
		})
	}
}

func TestARunThatFailsThroughAMistakeIsNotRejected(t *testing.T) {
	t.Parallel()
	for _, item := range []string{"unpaid", "piano", "fireworks", "heavy", "metered", "nameless"} {
		t.Run(item, func(t *testing.T) {
			withLockers(t, 1, func(s lockers) {
				ctx := s.App(0).ctx
				for i := range 14 {
					succeed(s.t, inspect.From(ctx).Start(ctx, fmt.Sprint(i), item))
					time.Sleep(4 * time.Second)
				}
				time.Sleep(5 * time.Second) // a call waits that long for its type to join
				s.want("/failures", `"runs":14`, true)
				s.want("/failures", `"rejected":true`, item == "unpaid")
				s.want(overviewPath, "run inspect: ", item != "unpaid")
			})
		})
	}
}

func TestADeclaredErrorIsARefusalIfItsStatusSaysSo(t *testing.T) {
	withLockers(t, 1, func(s lockers) {
		for status, isProblem := range map[string]bool{"401": true, "403": true, "404": false, "429": true} {
			for range 20 {
				s.post(0, "/"+status+"/a", "unpaid")
				time.Sleep(3 * time.Second)
			}
			s.want(overviewPath, "the latest: "+status+`[^"]*card declined`, isProblem)
		}
	})
}

func TestRareFailuresAddUpOverTheNodes(t *testing.T) {
	const nodes = 8
	withLockers(t, nodes, func(s lockers) {
		send := func(count int, pause time.Duration, item string) {
			for i := range count {
				s.post(i%nodes, fmt.Sprint("/401/", i), item)
				time.Sleep(pause)
			}
		}
		send(3*nodes, 0, "foreign") // a burst
		time.Sleep(3 * time.Second)
		s.want(overviewPath, `"problems"`, false)
		send(2*nodes, 5*time.Second, "book")
		send(2*nodes, 5*time.Second, "unpaid")
		s.want(overviewPath, `"what":"refusing","why":"route POST /401/\{id\}: [^"]*card declined`, true)
		send(3, 5*time.Second, "book")
		s.want(overviewPath, `"problems"`, false)
	})
}

// A pipeListener accepts connections in memory, with which virtual time can pass.
type pipeListener chan net.Conn

func (l pipeListener) Addr() net.Addr { return new(net.TCPAddr) }
func (l pipeListener) Close() error   { close(l); return nil }

func (l pipeListener) Accept() (net.Conn, error) {
	if conn, open := <-l; open {
		return conn, nil
	}
	return nil, net.ErrClosed
}

func (l pipeListener) dial(context.Context, string, string) (net.Conn, error) {
	client, server := net.Pipe()
	l <- server
	return client, nil
}

func TestSocketCallsThatNeverReachTheirMethodAreAProblem(t *testing.T) {
	withLockers(t, 1, func(s lockers) {
		ctx, pipes, server := s.t.Context(), make(pipeListener), &http.Server{Handler: s.App(0).api}
		go func() { _ = server.Serve(pipes) }()
		defer server.Close()
		client := &http.Client{Transport: &http.Transport{DialContext: pipes.dial}}
		noPong := func(context.Context, []byte) bool { return false } // a pipe has no buffer, so a pong and an answer would block each other
		socket, _, err := websocket.Dial(ctx, "ws://localhost/live/a", &websocket.DialOptions{HTTPClient: client, OnPingReceived: noPong})
		succeed(s.t, err)
		defer func() { _ = socket.CloseNow() }()
		go func() {
			for ended := error(nil); ended == nil; {
				_, _, ended = socket.Read(ctx)
			}
		}()
		for _, frame := range []string{`{"call":"fill","arg":"book"}`, `{"call":"unknown"}`, `{"call":"fill","arg":7}`} {
			s.want(overviewPath, `"problems"`, false)
			for range 25 {
				succeed(s.t, socket.Write(ctx, websocket.MessageText, []byte(frame)))
				time.Sleep(3 * time.Second)
			}
		}
		s.want(overviewPath, `route GET /live/\{id\} fill: [^"]*400 Bad Request`, true)
		s.want(activityPath, ` fill","total":\{"outcomes":\[25,0,25,0,0\]`, true)
		s.want(activityPath, "unknown", false)
	})
}
