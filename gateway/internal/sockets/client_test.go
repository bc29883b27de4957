//go:build full || acceptance

package sockets

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	goclient "github.com/troupe-go/troupe/client"
	"github.com/troupe-go/troupe/gateway"
)

// A device has a socket of package client, on a network that can fail.
type device struct {
	*goclient.Socket
	t       *testing.T
	close   context.CancelFunc
	pipe    atomic.Pointer[pipe]
	offline atomic.Bool
	hangs   atomic.Bool
	dials   atomic.Int64
}

func (s *server) open(path string, subscriptions ...goclient.Subscription) *device {
	s.room()
	ctx, cancel := context.WithCancel(s.t.Context())
	d := &device{t: s.t, close: cancel}
	transport := &http.Transport{DialContext: func(context.Context, string, string) (net.Conn, error) {
		d.dials.Add(1)
		if d.hangs.Load() {
			<-ctx.Done()
			return nil, ctx.Err()
		}
		if d.offline.Load() {
			return nil, net.ErrClosed
		}
		d.pipe.Store(s.dial(s.t.Context()))
		return d.pipe.Load(), nil
	}}
	token := goclient.Prepare(func(r *http.Request) error {
		r.Header.Set("Issued", time.Now().Format(time.RFC3339))
		return nil
	})
	c := goclient.New("http://api", token, goclient.HTTPClient(&http.Client{Transport: transport, Timeout: time.Second}))
	d.Socket = goclient.Open(ctx, c, path, subscriptions...)
	settle()
	return d
}

func (d *device) call(name string, arg any) (int, error) {
	return goclient.Call[int](d.t.Context(), d.Socket, name, arg)
}

func wantError(t *testing.T, got, want error) {
	t.Helper()
	if !errors.Is(got, want) || errors.Is(got, goclient.ErrOutcomeUnknown) != errors.Is(want, goclient.ErrOutcomeUnknown) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestTheGoClientRepeatsOnlyDurableCalls(t *testing.T) {
	for g, want := range map[*game]error{stored: nil, inMemory: goclient.ErrOutcomeUnknown} {
		onNode(t, setup{game: g}, func(t *testing.T, s *server) {
			d := s.open("/a/chat")
			time.AfterFunc(time.Second, func() { d.pipe.Load().Close() })
			_, err := d.call("say", "slow")
			wantError(t, err, want)
			equal(t, "lines", must(d.call("say", "hi")), 2)
			_, err = d.call("say", "fail")
			wantError(t, err, errRefused)
			_, err = d.call("write", strings.Repeat("x", 300_000))
			wantError(t, err, goclient.ErrInvalid)
			for _, n := range []int{1000, 100_000} {
				equal(t, "written", must(d.call("write", strings.Repeat("x", n))), n)
			}
		})
	}
}

func TestTheGoClientStopsAfterAFinalRefusal(t *testing.T) {
	onNode(t, setup{game: guardedStored}, func(t *testing.T, s *server) {
		var heard record
		d := s.open("/a/board?as=bob",
			goclient.OnReset(func(s *goclient.Socket) {
				fmt.Fprint(&heard, "reset ", must(goclient.Call[int](t.Context(), s, "board", nil)))
			}),
			goclient.OnView("board", func(_ *goclient.Socket, x int) { fmt.Fprint(&heard, "board ", x) }),
			goclient.OnPush("said", func(_ *goclient.Socket, text string) { fmt.Fprint(&heard, text) }))
		time.Sleep(5 * time.Minute)
		s.ban("bob")
		wantError(t, d.Wait(), errBanned)
		match(t, heard.take(), "reset 0", "board 0", "notice 0", "notice 1", "notice 2")
		_, err := d.call("say", "hi")
		wantError(t, err, errBanned)
		equal(t, "connections", d.dials.Load(), 1)
		match(t, []string{s.open("/nowhere").Wait().Error()}, "404")
		match(t, []string{s.open("/openapi.json").Wait().Error()}, "not a socket")
		match(t, []string{s.open("/a/board", goclient.OnView("board", func(*goclient.Socket, string) {})).Wait().Error()}, "cannot be decoded")
	})
}

func TestTheGoClientQueuesAndBacksOffWhileOffline(t *testing.T) {
	onNode(t, setup{}, func(t *testing.T, s *server) {
		d := s.open("/a/chat?as=ann")
		d.offline.Store(true)
		d.pipe.Load().pause.Store(int64(time.Hour)) // only the silence shows it
		time.Sleep(35 * time.Second)
		_, err := d.call("say", "expires")
		wantError(t, err, goclient.ErrNotHandled)
		if n := d.dials.Load(); n < 10 || n > 35 {
			t.Errorf("%d attempts in a minute, want 10 to 35", n)
		}
		var calls sync.WaitGroup
		for range 1024 {
			calls.Go(func() { must(d.call("move", step{1})) })
		}
		settle()
		_, err = d.call("say", "one too many")
		wantError(t, err, goclient.ErrNotHandled)
		d.offline.Store(false)
		calls.Wait()
		equal(t, "calls", s.room().X, 1024)
		d.close()
		wantError(t, d.Wait(), context.Canceled)
		s.wantLists("ann", "", "ann", "")
	})
}

func TestTheGoClientRenewsItsToken(t *testing.T) {
	var revoked atomic.Bool
	authenticate := func(r *http.Request, _ gateway.Call) (player, error) {
		if revoked.Load() || time.Since(must(time.Parse(time.RFC3339, r.Header.Get("Issued")))) > 20*time.Second {
			return player{}, gateway.ErrUnauthenticated
		}
		return player{}, nil
	}
	onNode(t, setup{authenticate: authenticate}, func(t *testing.T, s *server) {
		d := s.open("/a/chat")
		time.Sleep(90 * time.Second)
		equal(t, "lines", must(d.call("say", "hi")), 1)
		revoked.Store(true)
		wantError(t, d.Wait(), goclient.ErrUnauthenticated)
		equal(t, "connections", d.dials.Load(), 4)
	})
}

func TestASlowSubscriptionOfTheGoClientGetsAReset(t *testing.T) {
	onNode(t, setup{}, func(t *testing.T, s *server) {
		var heard record
		s.open("/a/board",
			goclient.OnReset(func(*goclient.Socket) {
				fmt.Fprint(&heard, "reset")
				time.Sleep(time.Minute)
			}),
			goclient.OnView("board", func(_ *goclient.Socket, x int) { fmt.Fprint(&heard, "board ", x) }),
			goclient.OnPush("said", func(_ *goclient.Socket, text string) { fmt.Fprint(&heard, text[:3]) }))
		for i := range 71 {
			s.say(fmt.Sprint(i, strings.Repeat("x", 60_000)))
			settle()
		}
		time.Sleep(3 * time.Minute)
		match(t, heard.take(), "reset", "board 71", "reset", "69x", "70x")
	})
}
