//go:build full || acceptance

package txn_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"testing"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/testing/tier"
	"github.com/troupe-go/troupe/troupetest"
)

func paymentRate(t *testing.T, shopType string, declinedPercent int64) float64 {
	rate, _ := paymentRateWith(t, shopType, func(n int64) bool { return n%100 < declinedPercent })
	t.Logf("%s with %d%% declined: %.0f a second", shopType, declinedPercent, rate)
	return rate
}

// paymentRateWith has 64 customers pay one shop in virtual time, over links of 0.25 ms. A payment is declined after the shop's call.
func paymentRateWith(t *testing.T, shopType string, isDeclined func(n int64) bool) (rate, executionsEach float64) {
	onMarket(t, shopType, func(m *market) {
		m.start()
		for i := range 9 {
			m.Network().Delay(m.Address(i/3), m.Address(i%3), 250*time.Microsecond)
		}
		var begun, paid, executions atomic.Int64
		pay := func(customer int) {
			declined := isDeclined(begun.Add(1))
			_, err := m.run(customer, func(a *account, c entity.Ctx) (int, error) {
				executions.Add(1)
				a.Cents--
				n, err := m.add(c, m.shops.On(c), "main", 1)
				if declined {
					err = errDeclined
				}
				return n, err
			})
			if !errors.Is(err, errDeclined) {
				paid.Add(int64(m.ok(1, err)))
			}
		}
		repeat(64, 150*time.Millisecond, pay)
		rate = repeat(64, tier.Size(250*time.Millisecond, 2*time.Second), pay)
		m.equal("takings", m.call(m.add, "main", 0), paid.Load())
		executionsEach = float64(executions.Load()) / float64(begun.Load())
	})
	return rate, executionsEach
}

func TestAHotEntityKeepsItsRate(t *testing.T) {
	full, renamed, declined := paymentRate(t, "merchant", 0), paymentRate(t, "business", 0), paymentRate(t, "merchant", 1)
	if full < 8000 || renamed < 0.85*full || declined < full/2 {
		t.Error("want 8,000 a second, about the same with any name, and half of it with declined payments")
	}
}

// Each declined payment undoes those behind it. If that made them seniors, the rate would at random fall to a tenth.
func TestAFewDeclinedPaymentsNeverCollapseTheRate(t *testing.T) {
	const withoutGuesses = 2000 // a second, since each payment then holds the lock for a round trip
	for seed := range uint64(tier.Size(3, 20)) {
		for _, oneIn := range []uint64{50, 33} {
			isDeclined := func(n int64) bool { return rand.New(rand.NewPCG(seed, uint64(n))).Uint64N(oneIn) == 0 }
			if rate, executions := paymentRateWith(t, "merchant", isDeclined); rate < 1.6*withoutGuesses || executions > 2.5 {
				t.Errorf("seed %d, one in %d declined: %.0f payments a second, with %.1f executions each", seed, oneIn, rate, executions)
			}
		}
	}
}

// Each type is contended in turn, so the order of locks keeps changing. A deadlock would last a second.
func TestChangesOfTheOrderCauseNoDeadlock(t *testing.T) {
	onMarket(t, "shop", func(m *market) {
		m.start()
		types := []*entity.Type[account]{m.customers, m.shops}
		count := m.register(func(a *account, _ entity.Ctx) (int, error) { a.Cents++; return 0, nil })
		repeat(12, 7*time.Second, func(i int) {
			hot := int(time.Now().UnixMilli()/2200) % 2
			if i >= 10 {
				hot = 1 - hot
			}
			from, to := types[1-hot], types[hot]
			pay := m.register(func(_ *account, c entity.Ctx) (int, error) {
				defer time.Sleep(10 * time.Millisecond)
				return m.transact[to](c, to.On(c), "0", count)
			})
			took := together(1, func(int) { m.ok(m.transact[from](m.t.Context(), from.From(m.App(i%3)), fmt.Sprint(i%10), pay)) })
			m.equal(fmt.Sprint("a wait of ", took, " is short"), took < time.Second, true)
		})
	})
}

type noArbiter struct{ *countingStore }

func (noArbiter) Arbitrates() bool { return false }

func TestATransactionStoresOneMarkerIfAllNodesCan(t *testing.T) {
	for name, want := range map[string]int64{"current": 1, "participants that cannot": 51} {
		onMarket(t, "shop", func(m *market) {
			m.start(map[string][]troupetest.Option{
				"participants that cannot": {func(i int, c *troupe.Config) {
					if i == 2 {
						c.Store = noArbiter{m.db}
					}
				}},
			}[name]...)
			for customer := range 6 {
				m.ok(m.run(customer, func(_ *account, c entity.Ctx) (n int, err error) {
					for i := 0; i < 50 && err == nil; i++ {
						n, err = m.cents(c, m.shops.On(c), fmt.Sprint(i), 0)
					}
					return n, err
				}))
				rows := m.db.results.Swap(0)
				if rows != want && rows != want+1 { // a remote call stores its reply too
					m.t.Errorf("%s: %d rows, want %d", name, rows, want)
				}
			}
		})
	}
}

// Twelve customers pay one shop for a seat. Two want each seat, and only Find tells them whether it is free.
func TestAChainChecksFind(t *testing.T) {
	onMarket(t, "shop", func(m *market) {
		seats := entity.NewIndex(m.customers, "seat", func(a *account) ([]entity.IndexKey, int) { return []entity.IndexKey{{a.Cents}}, 0 })
		m.start()
		book := func(customer, seat int) {
			m.ok(m.run(customer, func(a *account, c entity.Ctx) (int, error) {
				for _, err := range seats.Find(c, m.customers.On(c), entity.IndexQuery{Prefix: entity.IndexKey{seat}}) {
					return 0, err
				}
				a.Cents = seat
				defer time.Sleep(100 * time.Microsecond)
				return m.add(c, m.shops.On(c), "main", 1)
			}))
		}
		together(12, func(i int) { book(i, 100+2*i) })
		m.db.batches.Store(0)
		together(12, func(i int) { book(i, 200+2*i) })
		m.equal("different seats share commits", m.db.batches.Load() <= 4, true)
		together(12, func(i int) { book(i, 300+i/2) })
		m.equal("seats sold", m.call(m.add, "main", 0), 30)
	})
}

// The store checks Find against the state before a commit, so it cannot see that two bookings in one commit want the
// same seat. Only the chain can. A third customer keeps the shop locked until both have found their seats free and wait for it.
// Otherwise the first booking would commit alone, and the store would refuse the second.
func TestAChainChecksFindWithinOneCommit(t *testing.T) {
	onMarket(t, "shop", func(m *market) {
		seats := entity.NewIndex(m.customers, "seat", func(a *account) ([]entity.IndexKey, int) { return []entity.IndexKey{{a.Cents}}, 0 })
		m.start()
		occupyShop := func(_ *account, c entity.Ctx) (int, error) {
			defer time.Sleep(10 * time.Millisecond)
			return m.add(c, m.shops.On(c), "main", 0)
		}
		book := func(seat int) script {
			return func(a *account, c entity.Ctx) (int, error) {
				time.Sleep(5 * time.Millisecond) // the shop is locked by then
				for _, err := range seats.Find(c, m.customers.On(c), entity.IndexQuery{Prefix: entity.IndexKey{seat}}) {
					return 0, err
				}
				a.Cents = seat
				return m.add(c, m.shops.On(c), "main", 1)
			}
		}
		sell := func(first, second int) (sold int) {
			before := m.call(m.add, "main", 0)
			m.db.batches.Store(0)
			scripts := []script{occupyShop, book(first), book(second)}
			together(len(scripts), func(i int) { m.ok(m.run(i, scripts[i])) })
			after := m.call(m.add, "main", 0)
			return after - before
		}
		sell(1, 2) // creates the entities

		// This round shows that the schedule puts both bookings into one commit, which follows that of the third customer.
		sold := sell(3, 4)
		m.equal("sales of two different seats", sold, 2)
		m.equal("commits for two different seats", m.db.batches.Load(), 2)

		sold = sell(5, 5)
		m.equal("seats sold to two customers who want the same", sold, 1)
	})
}
