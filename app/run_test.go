package app

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/storage/drivers"
	"github.com/troupe-go/troupe/store"
)

var (
	counters = entity.Stored[struct{ N int }]("counter")
	add      = entity.Method(counters, "add", func(c *struct{ N int }, _ entity.Ctx, n int) (int, error) { c.N += n; return c.N, nil })
)

// onFreePorts keeps a test's node on the loopback interface, and makes it quick.
func onFreePorts(t *testing.T, c Config) Config {
	const brisk = 20 * time.Millisecond
	c.HTTP, c.Manage, c.Node.Listen = "", "", ""
	c.Node.Log = slog.New(slog.NewTextHandler(t.Output(), nil))
	c.Node.Times = troupe.Times{InitialDelay: brisk, Gossip: brisk, LeaderActions: brisk}
	return c
}

// run starts a node. stop signals it, and wait returns the result of Run.
func run(t *testing.T, c Config, start StartFunc) (n *Node, stop func(), wait func() error) {
	t.Helper()
	ctx, stop := context.WithCancel(t.Context())
	started, ended := make(chan *Node, 1), make(chan error, 1)
	go func() {
		defer close(started)
		ended <- Run(ctx, onFreePorts(t, c), func(ctx context.Context, n *Node) (http.Handler, error) {
			defer func() { started <- n }()
			return start(ctx, n)
		})
	}()
	wait = sync.OnceValue(func() error { return <-ended })
	n = <-started
	if n == nil {
		t.Fatal(wait())
	}
	t.Cleanup(func() { _ = wait() })
	return n, stop, wait
}

func noHandler(context.Context, *Node) (http.Handler, error) { return nil, nil }

// get returns the status and the body, or the error.
func get(url string, header ...string) string {
	r, err := http.NewRequest(http.MethodGet, url, nil)
	if err != nil {
		return err.Error()
	}
	if r.Close = true; len(header) > 0 {
		r.Header.Set(header[0], header[1])
	}
	response, err := http.DefaultClient.Do(r)
	if err != nil {
		return err.Error()
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	return fmt.Sprint(response.StatusCode, " ", string(body), " ", err)
}

func await(t *testing.T, url, want string) {
	t.Helper()
	for began := time.Now(); !strings.Contains(get(url), want); time.Sleep(10 * time.Millisecond) {
		if time.Since(began) > time.Minute {
			t.Fatalf("%s: got %s; want %s", url, get(url), want)
		}
	}
}

type watchedStore struct {
	*store.Memory
	onClose func()
}

func (s watchedStore) Close() error { s.onClose(); return s.Memory.Close() }

// link registers a store as the Cassandra driver, and returns a configuration that names it.
func link(t *testing.T, onClose func()) Config {
	drivers.Stores["cassandra"] = drivers.Store{Open: func(context.Context, string) (store.Store, error) {
		return watchedStore{store.NewMemory(), onClose}, nil
	}}
	t.Cleanup(func() { delete(drivers.Stores, "cassandra") })
	return mustLoad(t, Service{}, "-store cassandra://db/a")
}

func TestShutdownOrder(t *testing.T) {
	var n *Node
	steps := make(chan string, 10)
	c := link(t, func() { <-n.Done(); steps <- "store closed" })
	entered, release := make(chan struct{}), make(chan struct{})
	n, stop, wait := run(t, c, func(_ context.Context, n *Node) (http.Handler, error) {
		client, err := counters.Join(n.Node, n.Sharding)
		mux := http.NewServeMux()
		mux.HandleFunc("/stream", func(_ http.ResponseWriter, r *http.Request) { entered <- struct{}{}; <-r.Context().Done() })
		mux.HandleFunc("/slow", func(w http.ResponseWriter, r *http.Request) {
			entered <- struct{}{}
			<-release
			sum, err := add(r.Context(), client, "a", 2)
			fmt.Fprint(w, sum, err)
			steps <- "request finished"
		})
		return mux, errors.Join(err, n.OnLeave("test", func(context.Context) error {
			steps <- "leaving, alive " + get(n.ManageURL + "/alive")[:3]
			return nil
		}))
	})
	finish := sync.OnceFunc(func() { close(release) })
	defer finish()
	await(t, n.ManageURL+"/ready", "200")
	stream, slow := make(chan string, 1), make(chan string, 1)
	go func() { stream <- get(n.URL+"/stream", "Accept", "text/event-stream") }()
	go func() { slow <- get(n.URL + "/slow") }()
	<-entered
	<-entered

	stop()
	if got := get(n.ManageURL + "/ready"); !strings.HasPrefix(got, "500") || !strings.Contains(got, "shutting down") {
		t.Errorf("/ready: %s", got)
	}
	if got := <-stream; got != "200  <nil>" {
		t.Errorf("stream: %s", got)
	}
	await(t, n.URL, "refused")
	finish()
	if got, err := <-slow, wait(); got != "200 2 <nil> <nil>" || err != nil {
		t.Errorf("the request got %s, and Run %v", got, err)
	}
	close(steps)
	for _, want := range []string{"request finished", "leaving, alive 200", "store closed"} {
		if got := <-steps; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestDrainKeepsThePortOpenDuringTheLeave(t *testing.T) {
	steps := make(chan string, 2)
	n, stop, wait := run(t, Config{}, func(_ context.Context, n *Node) (http.Handler, error) {
		n.Drain = func() { steps <- "drained" }
		return nil, n.OnLeave("test", func(context.Context) error { steps <- get(n.URL)[:3]; return nil })
	})
	await(t, n.ManageURL+"/ready", "200")
	stop()
	if err, got := wait(), <-steps+" "+<-steps; err != nil || got != "drained 404" || !strings.Contains(get(n.URL), "refused") {
		t.Errorf("got %s, %v, and afterwards %s", got, err, get(n.URL))
	}
}

func TestANodeThatEndsStopsTheService(t *testing.T) {
	for _, want := range []error{nil, troupe.ErrDowned} {
		var background context.Context
		n, _, wait := run(t, Config{}, func(ctx context.Context, _ *Node) (http.Handler, error) { background = ctx; return nil, nil })
		await(t, n.ManageURL+"/ready", "200")
		end := n.LeaveMember
		if want != nil {
			end = n.Down
		}
		if err := errors.Join(end(t.Context(), n.ID().Address), wait()); !errors.Is(err, want) || background.Err() == nil {
			t.Errorf("got %v and context %v; want %v", err, background.Err(), want)
		}
	}
}

func TestAFailedStartLeavesNothingOpen(t *testing.T) {
	closed, failure := false, errors.New("no catalog")
	n, _, wait := run(t, link(t, func() { closed = true }), func(_ context.Context, n *Node) (http.Handler, error) {
		if _, err := n.SQL(); !errors.Is(err, errors.ErrUnsupported) {
			t.Errorf("SQL: %v", err)
		}
		return nil, failure
	})
	if err := wait(); !errors.Is(err, failure) || !closed {
		t.Errorf("got %v; store closed: %t", err, closed)
	}
	for _, url := range []string{n.URL, n.ManageURL, n.ID().Address.String()} {
		if c, err := net.Dial("tcp", strings.TrimPrefix(url, "http://")); err == nil {
			t.Errorf("%s is still open", url)
			c.Close()
		}
	}
}

func TestBeyondLoopbackReadsNeedTheToken(t *testing.T) {
	const token = "TROUPE_MANAGE_TOKEN=" + password
	for line, want := range map[string]string{ // without and with the token
		"":                                       "200 200",
		token + " -manage [::1]:1":               "200 200",
		"-manage localhost:1":                    "200 200",
		token + " -manage :1":                    "401 200",
		token + " -manage pod:1":                 "401 200",
		"-manage 10.0.0.1:1":                     "401 401",
		token + " -manage-require-token":         "401 200",
		"-manage :1 -manage-require-token=false": "200 200",
	} {
		t.Run(line, func(t *testing.T) {
			n, _, _ := run(t, mustLoad(t, inMemory, line), noHandler)
			for _, probe := range []string{"/ready", "/alive", "/startup"} {
				await(t, n.ManageURL+probe, "200")
			}
			url := n.ManageURL + "/cluster/members"
			if got := get(url)[:4] + get(url, "Authorization", "Bearer "+password)[:3]; got != want {
				t.Errorf("got %s, want %s", got, want)
			}
		})
	}
}

func TestMetricsNameTheMissingImport(t *testing.T) {
	n, _, _ := run(t, Config{}, noHandler)
	await(t, n.ManageURL+"/metrics", `404 the program does not link manage/prometheus: add import _ "github.com/troupe-go/troupe/manage/prometheus"`)
}
