//go:build full || acceptance

package sockets

import (
	"encoding/json"
	"fmt"
	"math/big"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	goclient "github.com/troupe-go/troupe/client"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/gateway"
)

type measurement struct {
	Mass  float64          `json:"mass,omitempty"`
	ID    int64            `json:"id,omitempty"`
	Big   *big.Int         `json:"big,omitempty"`
	Lists map[int][]uint64 `json:"lists,omitempty"`
	Extra json.RawMessage  `json:"extra,omitempty"`
}

// withProviders adds the view "count" and the method "weigh" to withTyping. Both "type" and "count" fail
// temporarily whenever fails says so.
func withProviders(fails func(n int) bool) (*game, []entity.Operation[room]) {
	g, operations := withTyping(fails)
	count := entity.View(g.Type, "count", func(r *room, n int) (int, error) {
		if fails(n) {
			return 0, entity.ErrTemporary
		}
		return r.X, nil
	})
	weigh := entity.Method(g.Type, "weigh", func(_ *room, _ entity.Ctx, m measurement) (float64, error) { return m.Mass, nil })
	return g, append(operations, count, weigh)
}

func providerSetup(fails func(n int) bool) setup {
	g, operations := withProviders(fails)
	return setup{game: g, change: func(s *server) { gateway.Socket(s.API, "/{id}/type", s.rooms, operations, gateway.Reauthorize()) }}
}

func TestViewsPassACallThatIsBeingRetried(t *testing.T) {
	var down atomic.Bool
	onNode(t, providerSetup(func(n int) bool { return n == 1 && down.Load() }), func(t *testing.T, s *server) {
		d := s.open("/a/type")
		down.Store(true)
		time.AfterFunc(20*time.Second, func() { down.Store(false) })
		d.typeLines(3, func() { equal(t, "the view during the outage", must(d.call("count", 0)), 0) })

		down.Store(true)
		var view sync.WaitGroup
		view.Go(func() { equal(t, "the failing view", fmt.Sprint(d.call("count", 1)), "4 <nil>") })
		settle()
		equal(t, "a line beside a failing view", fmt.Sprint(d.call("type", 4)), "4 <nil>")
		down.Store(false)
		view.Wait()
	})
}

func TestChangesKeepTheirOrderAmongFailingViews(t *testing.T) {
	onNode(t, providerSetup(func(int) bool { return rand.N(8) == 0 }), func(t *testing.T, s *server) {
		d := s.open("/a/type")
		time.AfterFunc(rand.N(time.Second), func() { d.pipe.Load().Close() })
		var views sync.WaitGroup
		d.typeLines(100, func() {
			views.Go(func() {
				_, err := d.call("count", 0)
				wantError(t, err, nil)
			})
			d.pipe.Load().pause.Store(int64(rand.N(50 * time.Millisecond)))
			time.Sleep(rand.N(20 * time.Millisecond))
		})
		views.Wait()
	})
}

func TestOnlyAnIntegerRefusesALargeFloat(t *testing.T) {
	onNode(t, providerSetup(func(int) bool { return false }), func(t *testing.T, s *server) {
		d := s.open("/a/type")
		weigh := func(arg map[string]any) []string {
			return []string{fmt.Sprint(goclient.Call[float64](t.Context(), d.Socket, "weigh", arg))}
		}
		match(t, weigh(map[string]any{"mass": 2.5e16, "extra": -3e17, "id": int64(1) << 60}), "2.5e+16 <nil>")
		match(t, weigh(map[string]any{"id": -2.5e16}), "rounded")
		match(t, weigh(map[string]any{"big": 2.5e16}), "rounded")
		match(t, weigh(map[string]any{"lists": map[int][]any{1: {2.5e16}}}), "rounded")
		match(t, []string{fmt.Sprint(d.call("type", 2.5e16))}, "rounded")
	})
}

// A page waits for one second after it has tested its connection.
func TestASocketShowsLifeDuringASlowCall(t *testing.T) {
	onNode(t, typingSetup(func(int) bool {
		time.Sleep(9 * time.Second)
		return false
	}), func(t *testing.T, s *server) {
		s.room()
		page := s.connect("/a/type?troupe-session=s")
		page.want("chains", reset)
		page.send(`{"id":1,"call":"type","arg":1}`)
		for range 14 {
			time.Sleep(600 * time.Millisecond)
			equal(t, "a frame has arrived", len(page.frames.take()) > 0, true)
		}
		time.Sleep(time.Second)
		page.want(`"result":1`)
		time.Sleep(5 * time.Second)
		match(t, page.frames.take())
	})
}
