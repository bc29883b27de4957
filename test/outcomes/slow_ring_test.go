package outcomes

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/manage"
	"github.com/troupe-go/troupe/shard"
)

func (s *site) setLatency(d time.Duration) {
	for _, c := range s.conns {
		c.setLatency(d)
	}
}

// why returns a member's answer to /why.
func (s *site) why(i int) string {
	h, err := manage.Handler(s.Node(i), manage.Options{})
	must(s.t, err)
	w, r := httptest.NewRecorder(), httptest.NewRequestWithContext(s.t.Context(), http.MethodGet, "http://localhost/why", nil)
	r.RemoteAddr = "127.0.0.1:1234"
	h.ServeHTTP(w, r)
	return w.Body.String()
}

func TestARingServesWithASlowDatabase(t *testing.T) {
	for _, latency := range []time.Duration{700 * time.Millisecond, 1200 * time.Millisecond} {
		t.Run(latency.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newSite(t, placements["ring"]()).start(3)
				s.setLatency(latency)
				s.Kill(2) // the others must take its shards at this latency
				time.Sleep(time.Minute)
				ctx := s.App(0).ctx
				for n := 1; n <= 10; n++ {
					for id := range 4 {
						_, err := s.durable.append(ctx, s.durable.typ.From(ctx), fmt.Sprint(id), entry{Number: n})
						must(t, err)
					}
					// An in-memory entity keeps its state only if its node keeps the lease.
					if count, err := s.memory.append(ctx, s.memory.typ.From(ctx), "a", entry{Number: n}); err != nil || count != n {
						t.Fatalf("call %d of an in-memory entity has returned %d, %v", n, count, err)
					}
				}
			})
		})
	}
}

func TestARingKeepsItsLeasesWhenTheDatabaseSlowsDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, placements["ring"]()).start(3)
		ctx := s.App(0).ctx
		for n := 1; n <= 60; n++ {
			s.setLatency([]time.Duration{time.Millisecond, 700 * time.Millisecond}[n/10%2])
			if count, err := s.memory.append(ctx, s.memory.typ.From(ctx), "a", entry{Number: n}); err != nil || count != n {
				t.Fatalf("call %d has returned %d, %v", n, count, err)
			}
			time.Sleep(time.Second)
		}
	})
}

func TestWhyNamesADatabaseThatIsTooSlowForARing(t *testing.T) {
	for _, latency := range []time.Duration{1400 * time.Millisecond, 2 * time.Second} {
		t.Run(latency.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newSite(t, placements["ring"]()).start(3)
				s.setLatency(latency)
				time.Sleep(time.Minute)
				if why := s.why(0); !strings.Contains(why, "raise Ring.Lease (3s)") {
					t.Errorf("/why lacks the remedy:\n%s", why)
				}
				s.setLatency(time.Millisecond)
				time.Sleep(20 * time.Second)
				if why := s.why(0); strings.Contains(why, "store") {
					t.Errorf("with a fast database:\n%s", why)
				}
			})
		})
	}
}

// A node's first load of a type takes a dozen requests in turn.
func TestAFirstCallSucceedsWithASlowDatabase(t *testing.T) {
	onEachPlacement(t, func(t *testing.T, sharding entity.Sharding) {
		if sharding.Ring != nil {
			sharding.Ring.Lease = 8 * time.Second
		}
		s := newSite(t, sharding).start(3)
		s.setLatency(2 * time.Second)
		time.Sleep(time.Minute)
		s.owner(s.durable, "a")
	})
}

func TestLostLeasesMakeNoMessagePoison(t *testing.T) {
	for _, mean := range []time.Duration{850 * time.Millisecond, 1300 * time.Millisecond} {
		t.Run(mean.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newSite(t, placements["ring"]()).start(3)
				var mu sync.Mutex
				random := rand.New(rand.NewPCG(1, 2))
				for _, c := range s.conns {
					c.latency.Store(new(func() time.Duration {
						mu.Lock()
						defer mu.Unlock()
						return mean/2 + time.Duration(random.Int64N(int64(mean)))
					}))
				}
				const ids, each = 4, 30
				for n := range ids * each {
					must(t, s.durable.send(t.Context(), s.App(n%ids%3), fmt.Sprint(n%ids), entry{Number: 1 + n/ids, Takes: time.Second}))
					time.Sleep(2 * time.Second)
				}
				s.setLatency(time.Millisecond)
				time.Sleep(2 * time.Minute)
				for id := range ids {
					wantInOrder(t, s.applied(s.durable, fmt.Sprint(id)), each)
				}
			})
		})
	}
}

func TestNoCodeBeginsAfterALoadThatOutlastsTheLease(t *testing.T) {
	for _, code := range []string{"OnActivate", "a method with a key"} {
		for delay := time.Duration(0); delay < 600*time.Millisecond; delay += 200 * time.Millisecond {
			t.Run(name(code, delay), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) { loadSlowly(t, code, delay) })
			})
		}
	}
}

func loadSlowly(t *testing.T, code string, delay time.Duration) {
	s := newSite(t, entity.Sharding{Shards: 1, Ring: new(shard.Ring)})
	var begun atomic.Int64
	if code == "OnActivate" {
		entity.OnActivate(s.durable.typ, func(_ *ledger, c entity.Ctx) (func(), error) {
			if c.ID() == "a" {
				begun.Add(1)
			}
			return nil, nil
		})
	}
	count := entity.Method(s.durable.typ, "count", func(l *ledger, c entity.Ctx, e entry) (int, error) {
		if code != "OnActivate" {
			begun.Add(1)
		}
		return appendEntry(l, c, e)
	})
	owner := s.start(2).owner(s.durable, "other")
	if code != "OnActivate" { // the entity has too many keys to load them, so the method must look its own up
		ctx := s.App(owner).ctx
		for n := range 100 {
			_, err := s.durable.append(entity.WithKey(ctx, fmt.Sprint("earlier key ", n)), s.durable.typ.From(ctx), "a", entry{})
			must(t, err)
		}
		must(t, s.durable.typ.From(ctx).Region().Release(ctx, "0"))
		time.Sleep(10 * time.Second)
		owner = s.owner(s.durable, "a")
	}
	time.Sleep(delay)
	s.conns[owner].setLatency(2700 * time.Millisecond)
	ctx := entity.WithKey(s.App(1-owner).ctx, "key")
	_, err := count(ctx, s.durable.typ.From(ctx).WithTimeout(time.Minute), "a", entry{})
	must(t, err)
	time.Sleep(time.Minute)
	if n := begun.Load(); n != 1 {
		t.Errorf("%s has begun %d times, want only that of the next owner", code, n)
	}
}

func TestTheLastNodeLeavesNoDeadLetters(t *testing.T) {
	onEachPlacement(t, func(t *testing.T, sharding entity.Sharding) {
		s := newSite(t, sharding)
		for _, k := range []kind{s.durable, s.memory} {
			entity.OnActivate(k.typ, func(*ledger, entity.Ctx) (func(), error) { return nil, nil })
		}
		s.start(2)
		for id := range 10 {
			s.owner(s.durable, fmt.Sprint(id))
			s.owner(s.memory, fmt.Sprint(id))
		}
		must(t, s.Leave(1))
		must(t, s.Leave(0))
		if letters := s.deadLetters(); len(letters) > 0 {
			t.Errorf("%d dead letters, such as %+v", len(letters), letters[0])
		}
	})
}

// The store does not answer for a moment, and is 280 ms away otherwise.
func TestARingRidesOutAShortSilence(t *testing.T) {
	lost := 0
	for offset := range 12 {
		synctest.Test(t, func(t *testing.T) {
			s := newSite(t, entity.Sharding{Shards: 1, Ring: new(shard.Ring)}).start(1)
			s.conns[0].setLatency(280 * time.Millisecond)
			time.Sleep(5*time.Second + time.Duration(offset)*50*time.Millisecond)
			client := s.memory.typ.From(s.App(0).ctx).WithTimeout(time.Minute)
			_, err := s.memory.append(t.Context(), client, "a", entry{})
			must(t, err)
			s.conns[0].setLatency(time.Hour)
			time.Sleep(1300 * time.Millisecond)
			s.conns[0].setLatency(280 * time.Millisecond)
			time.Sleep(20 * time.Second)
			n, err := s.memory.append(t.Context(), client, "a", entry{})
			must(t, err)
			if n != 2 {
				lost++
			}
			s.Close()
			time.Sleep(2 * time.Hour)
		})
	}
	if lost > 0 {
		t.Errorf("the lease, and the in-memory state, was lost in %d of 12 runs", lost)
	}
}
