//go:build full || acceptance

package workflow_test

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/troupe-go/troupe/internal/testing/directtest"
	"github.com/troupe-go/troupe/store"
)

// load has callers run workflows that each call three random ledgers, and checks that each call was applied once.
func (s *ledgerSite) load(callers, runsEach, ledgers int, meanwhile func()) (took time.Duration) {
	var all sync.WaitGroup
	var want sync.Map
	began := time.Now()
	for caller := range callers {
		all.Go(func() {
			random := rand.New(rand.NewPCG(uint64(caller), 1))
			for i := range runsEach {
				id, items := fmt.Sprint(caller, "-", i), make([]string, 3)
				for step := range items {
					items[step] = fmt.Sprint(random.IntN(ledgers))
					want.Store(fmt.Sprint(id, ".", step), items[step])
				}
				s.run(id, items...)
			}
		})
	}
	meanwhile()
	all.Wait()
	took = time.Since(began)
	for id := range ledgers {
		for text := range strings.FieldsSeq(strings.Trim(s.entries(fmt.Sprint(id)), "[]")) {
			if wanted, _ := want.LoadAndDelete(text); wanted != fmt.Sprint(id) {
				s.t.Errorf("%s is twice in the ledger %d, or does not belong there", text, id)
			}
		}
	}
	for text := range want.Range {
		s.t.Errorf("%s is lost", text)
	}
	return took
}

func TestContendedDirectCallsRunOnceAndKeepTheirRate(t *testing.T) {
	for _, c := range []struct {
		ledgers int
		least   float64 // times the rate of requests
	}{{1000, 2}, {100, 0.9}, {10, 0.9}, {1, 0.9}} {
		var took [2]time.Duration
		for i, mode := range []directtest.Mode{directtest.Never, directtest.Default} {
			bubble(t, fmt.Sprint(c.ledgers, "/", mode), func(t *testing.T) {
				s := newLedgerSite(t, 3, mode)
				took[i] = s.load(32, 20, c.ledgers, func() {})
				equal(t, fmt.Sprint(s.repeated()), "[]")
			})
		}
		ratio := took[0].Seconds() / took[1].Seconds()
		t.Logf("%d ledgers: %.2f times the rate of requests", c.ledgers, ratio)
		if ratio < c.least {
			t.Errorf("%d ledgers: %.2f times the rate of requests, want at least %v", c.ledgers, ratio, c.least)
		}
	}
}

func TestDirectCallsAreAppliedOnceThroughFaults(t *testing.T) {
	for _, mode := range []directtest.Mode{directtest.Default, directtest.Random} {
		bubble(t, string(mode), func(t *testing.T) {
			s := newLedgerSite(t, 3, mode)
			s.db.fault.Store(new(func(commit func() error) error {
				switch rand.N(10) {
				case 0:
				case 1:
					_ = commit()
				case 2:
					time.AfterFunc(rand.N(2*time.Second), func() { _ = commit() })
				default:
					return commit()
				}
				return store.ErrUnknown
			}))
			s.load(8, 60, 200, func() {
				for i, stop := range []func(int){s.Kill, func(i int) { check(s.Leave(i)) }, s.Kill} {
					time.Sleep(rand.N(100 * time.Millisecond))
					stop(1 + i/2)
					check(s.Restart(1 + i/2))
				}
			})
			time.Sleep(time.Minute)
		})
	}
}

func TestCallsToAnEntityThatKeepsGettingMessagesRunOnce(t *testing.T) {
	bubble(t, "100 messages a second", func(t *testing.T) {
		s := newLedgerSite(t, 3, directtest.Default)
		var all sync.WaitGroup
		all.Go(func() {
			for i := range 1000 {
				check(s.note.SendDurable(t.Context(), s.App(i%3).ledgers, "b", fmt.Sprint("sent", i)))
				time.Sleep(rand.N(20 * time.Millisecond))
			}
		})
		for i := range 30 {
			time.Sleep(300 * time.Millisecond)
			s.run(fmt.Sprint("r", i), "a", "b")
		}
		all.Wait()
		equal(t, fmt.Sprint(s.repeated()), "[]")
	})
}
