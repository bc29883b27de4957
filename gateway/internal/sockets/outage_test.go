//go:build full || acceptance

package sockets

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/coder/websocket"

	goclient "github.com/troupe-go/troupe/client"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/gateway"
)

// withTyping declares a stored room whose method "type" returns the position of its line. It fails
// temporarily whenever fails says so.
func withTyping(fails func(n int) bool) (*game, []entity.Operation[room]) {
	g := declare(entity.Stored[room]("typing"))
	return g, []entity.Operation[room]{entity.Method(g.Type, "type", func(r *room, _ entity.Ctx, n int) (int, error) {
		if fails(n) {
			return 0, entity.ErrTemporary
		}
		r.X++
		return r.X, nil
	})}
}

func typingSetup(fails func(n int) bool, options ...gateway.Option) setup {
	g, operations := withTyping(fails)
	return setup{game: g, change: func(s *server) {
		gateway.Socket(s.API, "/{id}/type", s.rooms, operations, append(options, gateway.Reauthorize())...)
	}}
}

// typeLines checks that each line is stored at its own position.
func (d *device) typeLines(lines int, between func()) {
	var calls sync.WaitGroup
	for n := 1; n <= lines; n++ {
		calls.Go(func() { equal(d.t, "the position", fmt.Sprint(d.call("type", n)), fmt.Sprint(n, nil)) })
		synctest.Wait()
		between()
	}
	calls.Wait()
}

func TestCallsKeepTheirOrderThroughRetries(t *testing.T) {
	var down atomic.Bool
	onNode(t, typingSetup(func(int) bool { return down.Load() }), func(_ *testing.T, s *server) {
		d := s.open("/a/type")
		down.Store(true)
		time.AfterFunc(1400*time.Millisecond, func() { down.Store(false) })
		d.typeLines(10, settle)
	})
}

func TestCallsKeepTheirOrderUnderRandomFaults(t *testing.T) {
	o := typingSetup(func(int) bool { return rand.N(8) == 0 }, gateway.CallRate(20, time.Second))
	onNode(t, o, func(_ *testing.T, s *server) {
		d := s.open("/a/type")
		for i := range 3 {
			time.AfterFunc(time.Duration(i)*time.Second+rand.N(time.Second), func() { d.pipe.Load().Close() })
		}
		d.typeLines(150, func() {
			d.pipe.Load().pause.Store(int64(rand.N(50 * time.Millisecond)))
			time.Sleep(rand.N(20 * time.Millisecond))
		})
	})
}

func TestHealthyCallsArePipelined(t *testing.T) {
	onNode(t, typingSetup(func(int) bool { return false }), func(t *testing.T, s *server) {
		d := s.open("/a/type")
		d.pipe.Load().pause.Store(int64(5 * time.Second))
		time.AfterFunc(time.Second, func() { equal(t, "lines before the first answer", s.room().X, 50) })
		d.typeLines(50, func() {})
	})
}

func TestAFailingCallHoldsUpOnlyItsOwnSocketUntilItEnds(t *testing.T) {
	onNode(t, typingSetup(func(n int) bool { return n == 0 }), func(t *testing.T, s *server) {
		d := s.open("/a/type")
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		go func() { _, _ = goclient.Call[int](ctx, d.Socket, "type", 0) }()
		time.AfterFunc(time.Second, func() { must(s.game.move(ctx, s.rooms, "a", step{10})) })
		equal(t, "another socket's line", must(s.open("/a/type").call("type", 1)), 1)
		equal(t, "the next line", must(d.call("type", 1)), 12)
	})
}

func TestChainedCallsAreSkippedAfterAFailure(t *testing.T) {
	onNode(t, typingSetup(func(n int) bool { return n == 0 }), func(_ *testing.T, s *server) {
		const chained = `{"id":2,"call":"type","arg":1,"chained":true}`
		s.room()
		c := s.connect("/a/type?troupe-session=s.unknown-flag")
		c.send(`{}`, `{"id":1,"call":"type","arg":0}`, chained, `{"chained":1}`, chained, `{"id":3,"call":"type","arg":1}`, chained)
		c.want(`{"chains":true}`, reset, `"status":50`, "skipped", "true or false", "skipped", `"result":1`, `"result":2`)
		s.connect("/a/type?troupe-session="+strings.Repeat("s", 65)).want("1 to 64", "closed 4400")
	})
}

func TestOnlyExplicitOrPersistentRefusalsAreFinal(t *testing.T) {
	var failure atomic.Pointer[error]
	authenticate := func(_ *http.Request, call gateway.Call) (player, error) {
		if call.Method == "write" {
			return player{}, errors.New("only for admins")
		}
		return player{}, *failure.Load()
	}
	refused := errors.New("connection refused")
	onNode(t, setup{authenticate: authenticate}, func(t *testing.T, s *server) {
		failure.Store(new(error))
		d := s.open("/a/chat")
		time.Sleep(55 * time.Second)
		failure.Store(&refused)
		time.AfterFunc(10*time.Second, func() { failure.Store(new(error)) })
		equal(t, "a line during the outage", must(d.call("say", "hi")), 1)
		equal(t, "has reconnected", d.dials.Load() > 1, true)
		_, err := d.call("write", "x")
		wantError(t, err, goclient.ErrForbidden)
		d.close()

		for cause, minutes := range map[error]int{refused: 1, gateway.ErrForbidden: 0, fmt.Errorf("bob: %w", errBanned): 0} {
			failure.Store(&cause)
			began := time.Now()
			wantError(t, s.open("/a/chat").Wait(), goclient.ErrForbidden)
			equal(t, "minutes of retries after "+cause.Error(), int(time.Since(began).Minutes()), minutes)
		}
	})
}

func TestUnansweredCallsOutlastAFailedRenewal(t *testing.T) {
	var down atomic.Bool
	o := typingSetup(func(int) bool {
		time.Sleep(time.Second)
		return false
	})
	o.authenticate = func(*http.Request, gateway.Call) (player, error) {
		if down.Load() {
			return player{}, errors.New("connection refused")
		}
		return player{}, nil
	}
	onNode(t, o, func(t *testing.T, s *server) {
		d := s.open("/a/type")
		time.Sleep(55 * time.Second)
		time.AfterFunc(time.Second, func() { down.Store(true) })
		time.AfterFunc(8*time.Second, func() { down.Store(false) })
		d.typeLines(10, func() {})
		equal(t, "has reconnected", d.dials.Load() > 1, true)
	})
}

func TestACallReplacesAHangingHandshake(t *testing.T) {
	onNode(t, setup{}, func(t *testing.T, s *server) {
		d := s.open("/a/chat")
		d.hangs.Store(true)
		d.pipe.Load().Close()
		time.Sleep(3 * time.Second)
		d.hangs.Store(false)
		began := time.Now()
		must(d.call("say", "hi"))
		equal(t, "the call's duration", time.Since(began).Truncate(100*time.Millisecond), 0)
	})
}

func TestOnConnectSeesTheSession(t *testing.T) {
	var seen record
	g := declare(entity.Stored[room]("sessions"))
	entity.OnConnect(g.Type, func(_ *room, c entity.Ctx, _ player) error {
		id, resumed := c.Session()
		fmt.Fprint(&seen, id, " ", resumed)
		return nil
	})
	onCluster(t, 2, setup{game: g, firstHost: 1}, func(t *testing.T, c *cluster) {
		s := c.App(0)
		d := s.open("/a/chat")
		id, isNew := strings.CutSuffix(seen.take()[0], " false")
		equal(t, "is a new login", isNew && id != "", true)
		_, _ = g.say(t.Context(), s.rooms, "a", "crash")
		time.Sleep(5 * time.Second)
		d.pipe.Load().Close()
		time.Sleep(time.Second)
		s.join("/a/chat")
		equal(t, "after a crash, a reconnection and a plain socket", strings.Join(seen.take(), ","), id+" true,"+id+" true, false")
		s.open("/a/chat")
		equal(t, "a second login has the same ID", strings.HasPrefix(seen.take()[0], id), false)
	})
}

func TestTheGoClientNeverSendsARoundedID(t *testing.T) {
	onNode(t, setup{}, func(t *testing.T, s *server) {
		const id int64 = 1234567890123456789
		d := s.open("/a/board")
		equal(t, "the ID", must(goclient.Call[int64](t.Context(), d.Socket, "move", map[string]any{"x": id})), id)
		type inner struct {
			X any `json:"x"`
		}
		x := must(goclient.Call[any](t.Context(), d.Socket, "board", nil))
		for _, arg := range []any{map[string]any{"x": x}, inner{x}, &struct{ *inner }{&inner{x}}} {
			_, err := d.call("move", arg)
			match(t, []string{fmt.Sprint(err)}, "rounded")
		}
		must(d.call("move", struct {
			X       float64 `json:"x"`
			Omitted any     `json:"-"`
			hidden  any
		}{1e16, x, x}))
	})
}

func TestTheGoClientLearnsTheStatusOfAMiddleware(t *testing.T) {
	refuse := func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusUnauthorized) }
	onNode(t, setup{change: func(s *server) { s.http.Handler = http.HandlerFunc(refuse) }}, func(t *testing.T, s *server) {
		wantError(t, s.open("/a/chat").Wait(), goclient.ErrUnauthenticated)
	})
}

func TestALargeViewArrivesOverASlowNetwork(t *testing.T) {
	onNode(t, setup{}, func(t *testing.T, s *server) {
		var length atomic.Int64
		d := s.open("/a/text", goclient.OnView("text", func(_ *goclient.Socket, text string) { length.Store(int64(len(text))) }))
		page := s.connect("/a/text?troupe-session=s.parts")
		page.want("chains", reset, "view")
		for _, p := range []*pipe{d.pipe.Load(), page.pipe} {
			p.perByte.Store(int64(time.Second / 25_000))
		}
		must(s.game.write(t.Context(), s.rooms, "a", strings.Repeat("x", 900_000)))
		var messages []string
		for range 19 {
			time.Sleep(2 * time.Second)
			arrived := page.take()
			equal(t, "the page has had a message within 2 s", len(arrived) > 0, true)
			messages = append(messages, arrived...)
		}
		equal(t, "the page's messages", fmt.Sprint(messages[0], len(messages)), `{"parts":28}29`)
		equal(t, "the Go client's bytes and connections", fmt.Sprint(length.Load(), d.dials.Load()), "900000 1")
	})
}

func TestJoinsAreBatched(t *testing.T) {
	const seats = 150
	g := declare(entity.Stored[room]("crowded", entity.BatchJoins()))
	entity.OnConnect(g.Type, func(r *room, c entity.Ctx, p player) error {
		time.Sleep(5 * time.Millisecond)
		if len(c.Connections()) >= seats {
			return errFull
		}
		r.Text += strings.Repeat(p.Name, 100)
		return nil
	})
	onCluster(t, 2, setup{game: g, firstHost: 1}, func(t *testing.T, c *cluster) {
		s := c.App(0)
		s.room()
		lineEncodings.Store(0)
		poison := s.connect("/a/text?as=poison")
		var clients []*client
		for i := range 200 {
			clients = append(clients, s.connect(fmt.Sprint("/a/text?as=p", i)))
		}
		time.Sleep(5 * time.Second)
		poison.has("refused", "closed 4422")
		open := slices.DeleteFunc(clients, func(c *client) bool { return slices.Contains(c.take(), "closed 4422") })
		r := s.room()
		equal(t, "open and listed", fmt.Sprint(len(open), len(strings.Fields(r.Players))), fmt.Sprint(seats, seats))
		if len(r.Lists) > 15 || lineEncodings.Load() > 3 {
			t.Errorf("%d lists and %d encodings of the view, want at most 15 and 3", len(r.Lists), lineEncodings.Load())
		}
	})
}

func TestACallThatAlwaysPanicsLetsTheNextOneGo(t *testing.T) {
	onCluster(t, 2, setup{game: stored, firstHost: 1}, func(t *testing.T, c *cluster) {
		for node := range 2 {
			d := c.App(node).open("/a/chat")
			began := time.Now()
			_, err := d.call("say", "crash")
			wantError(t, err, goclient.ErrOutcomeUnknown)
			equal(t, "the next line", must(d.call("say", "hi")), node+1)
			equal(t, "it has waited for under 15 s", time.Since(began) < 15*time.Second, true)
		}
	})
}

func TestALargeCallArrivesOverASlowNetwork(t *testing.T) {
	onNode(t, setup{}, func(t *testing.T, s *server) {
		c := s.join("/a/chat")
		w := must(c.ws.Writer(t.Context(), websocket.MessageText))
		fmt.Fprint(w, `{"id":1,"call":"write","arg":"`)
		for range 20 {
			fmt.Fprint(w, strings.Repeat("x", 10_000))
			time.Sleep(s.Timeout / 8)
		}
		fmt.Fprint(w, `"}`)
		_ = w.Close() // the next line shows a failure
		c.want(`"result":200000`)
	})
}

func TestAWaitingCallReplacesEachHangingHandshake(t *testing.T) {
	onNode(t, setup{}, func(t *testing.T, s *server) {
		d := s.open("/a/chat")
		d.hangs.Store(true)
		d.pipe.Load().Close()
		synctest.Wait()
		time.AfterFunc(4*time.Second, func() { d.hangs.Store(false) })
		began := time.Now()
		must(d.call("say", "hi"))
		equal(t, "the call's duration", time.Since(began).Truncate(time.Second), 6*time.Second)
	})
}

func TestATokenThatHasExpiredDuringAnOutageMayBeRenewedOnce(t *testing.T) {
	var refusals atomic.Int64
	authenticate := func(*http.Request, gateway.Call) (player, error) {
		left := refusals.Add(-1)
		if left >= 0 {
			return player{}, gateway.ErrUnauthenticated
		}
		return player{}, nil
	}
	onNode(t, setup{authenticate: authenticate}, func(t *testing.T, s *server) {
		d := s.open("/a/chat")
		for i, want := range []error{nil, goclient.ErrUnauthenticated} {
			refusals.Store(int64(i + 1))
			d.pipe.Load().Close()
			synctest.Wait()
			_, err := d.call("say", "hi")
			wantError(t, err, want)
		}
	})
}
