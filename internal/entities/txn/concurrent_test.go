//go:build full || acceptance

package txn_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/internal/testing/tier"
	"github.com/troupe-go/troupe/store/driver"
)

func (m *market) delayLinks() {
	for i := range 9 {
		m.Network().Delay(m.Address(i/3), m.Address(i%3), 250*time.Microsecond)
	}
}

// at runs f as a method of a shop, within the transaction of c.
func (m *market) at(c context.Context, shop any, f script) (int, error) {
	return m.transact[m.shops](c, m.shops.From(c), fmt.Sprint(shop), m.register(f))
}

// staggered calls f in n goroutines, which begin in order.
func staggered(n int, f func(i int) (int, error)) ([]int, error) {
	results, errs := make([]int, n), make([]error, n)
	together(n, func(i int) {
		time.Sleep(time.Duration(i))
		results[i], errs[i] = f(i)
	})
	return results, errors.Join(errs...)
}

type slowLoads struct{ *countingStore }

func (s slowLoads) Load(ctx context.Context, r driver.TypeID, q []driver.Query) ([]driver.History, error) {
	time.Sleep(time.Millisecond)
	return s.countingStore.Load(ctx, r, q)
}

func TestTwentyCallsAtOnceTakeLittleLongerThanOne(t *testing.T) {
	onMarket(t, "shop", func(m *market) {
		m.start(func(_ int, c *troupe.Config) { c.Store = slowLoads{m.db} })
		together(60, func(i int) { m.call(m.add, fmt.Sprint("warm", i), 1) })
		m.delayLinks()
		timed := func(kind string, first, n int) time.Duration {
			time.Sleep(10 * time.Millisecond)
			return together(1, func(int) {
				m.ok(m.run("ann", func(_ *account, c entity.Ctx) (int, error) {
					_, err := staggered(n, func(i int) (int, error) {
						if kind != "nested" {
							return m.add(c, m.shops.On(c), fmt.Sprint(kind, first+i), 1)
						}
						return m.at(c, fmt.Sprint("warm", first+i), func(_ *account, c entity.Ctx) (int, error) {
							return m.add(c, m.shops.On(c), fmt.Sprint("warm", 30+first+i), 1)
						})
					})
					return 0, err
				}))
			})
		}
		timed("warm", 0, 1)
		for _, kind := range []string{"warm", "cold", "nested"} {
			var one time.Duration // to another node
			for i := range 10 {
				one = max(one, timed(kind, i, 1))
			}
			twenty := timed(kind, 10, 20)
			t.Logf("%s: one call takes %v, and twenty %v", kind, one, twenty)
			m.equal(kind+" calls overlap", twenty <= one*3/2, true)
		}
	})
}

// A plan is a tree of calls. Each method mixes its number and the results of its calls into its state, so any other order shows.
type plan struct {
	shop, number int
	pause        time.Duration
	view         bool
	calls        []plan
}

func randomPlan(r *rand.Rand, shops []int, depth int) plan {
	r.Shuffle(len(shops), func(i, j int) { shops[i], shops[j] = shops[j], shops[i] })
	p := plan{shop: shops[0], number: r.IntN(1000), pause: time.Duration(r.IntN(3)) * time.Millisecond, view: depth < 2 && r.IntN(3) == 0}
	for range depth + r.IntN(depth+1) {
		p.calls = append(p.calls, randomPlan(r, shops[1:], depth-1))
	}
	return p
}

func mix(state int, values ...int) int {
	for _, v := range values {
		state = (31*state + v) % 1_000_003
	}
	return state
}

const ledger = -1 // the shop that gets a message from each method

func (p plan) inOrder(shops map[int]int) int {
	if !p.view {
		for _, call := range p.calls {
			shops[p.shop] = mix(shops[p.shop], call.inOrder(shops))
		}
		shops[p.shop], shops[ledger] = mix(shops[p.shop], p.number), mix(shops[ledger], p.number)
	}
	return shops[p.shop]
}

func (p plan) atOnce(c entity.Ctx, m *market, note op) (int, error) {
	if p.view {
		return m.cents(c, m.shops.On(c), fmt.Sprint(p.shop), 0)
	}
	return m.at(c, p.shop, func(a *account, c entity.Ctx) (int, error) {
		time.Sleep(p.pause)
		results, err := staggered(len(p.calls), func(i int) (int, error) { return p.calls[i].atOnce(c, m, note) })
		a.Cents = mix(a.Cents, append(results, p.number)...)
		return a.Cents, errors.Join(err, note.Send(c, m.shops.On(c), fmt.Sprint(ledger), p.number))
	})
}

func TestConcurrentCallsActAsIfInOrder(t *testing.T) {
	onMarket(t, "shop", func(m *market) {
		note := entity.Method(m.shops, "note", func(a *account, _ entity.Ctx, n int) (int, error) { a.Cents = mix(a.Cents, n); return 0, nil })
		m.start()
		m.delayLinks()
		r, want := rand.New(rand.NewPCG(1, 2)), map[int]int{}
		for i := range tier.Size(100, 3000) {
			p := randomPlan(r, r.Perm(4+i%30), 2)
			got := m.ok(m.run(i%5, func(_ *account, c entity.Ctx) (int, error) { return p.atOnce(c, m, note) }))
			m.equal(fmt.Sprint("the result of ", p), got, p.inOrder(want))
		}
		time.Sleep(time.Second)
		for shop, cents := range want {
			m.equal(fmt.Sprint("shop ", shop), m.call(m.add, fmt.Sprint(shop), 0), cents)
		}
	})
}

func TestFindSeesOnlyTheEarlierOfConcurrentCalls(t *testing.T) {
	onMarket(t, "shop", func(m *market) {
		all := entity.NewIndex(m.shops, "all", func(a *account) ([]entity.IndexKey, int) { return []entity.IndexKey{{0}}, a.Cents })
		m.start()
		m.ok(m.run("ann", func(_ *account, c entity.Ctx) (int, error) {
			sums, err := staggered(3, func(i int) (int, error) {
				return m.at(c, i, func(a *account, c entity.Ctx) (sum int, _ error) {
					time.Sleep(time.Duration(3-i) * time.Millisecond)
					a.Cents = 1 << i
					for e, err := range all.Find(c, m.shops.On(c), entity.IndexQuery{}) {
						if err != nil {
							return 0, err
						}
						sum += e.Value
					}
					return sum, nil
				})
			})
			if err == nil {
				m.equal("sums", sums, []int{1, 3, 7})
			}
			return 0, err
		}))
	})
}

// Bob waits for shop 0 while he takes shop 1, which Ann needs before she releases shop 0. A deadlock would last a second.
func TestConcurrentCallsDoNotDeadlock(t *testing.T) {
	onMarket(t, "shop", func(m *market) {
		m.start()
		m.delayLinks()
		took := together(2, func(customer int) {
			time.Sleep(time.Duration(customer) * 20 * time.Millisecond)
			m.ok(m.run(customer, func(_ *account, c entity.Ctx) (int, error) {
				_, err := staggered(2, func(shop int) (int, error) {
					time.Sleep(time.Duration((1-customer)*shop) * 50 * time.Millisecond)
					return m.add(c, m.shops.On(c), fmt.Sprint(shop), 1)
				})
				return 0, err
			}))
		})
		m.equal(fmt.Sprint(took, " is short"), took < 200*time.Millisecond, true)
		m.equal("takings", m.call(m.add, "0", 0)+m.call(m.add, "1", 0), 4)
	})
}

func TestARejectionAmongConcurrentCallsStaysARejection(t *testing.T) {
	onMarket(t, "shop", func(m *market) {
		m.start()
		for _, handled := range []bool{false, true} {
			_, err := m.run("ann", func(_ *account, c entity.Ctx) (int, error) {
				group, cancel := context.WithCancelCause(c) // as errgroup.WithContext does
				defer cancel(nil)
				together(3, func(i int) {
					_, err := m.at(group, i, func(a *account, _ entity.Ctx) (int, error) {
						time.Sleep(time.Duration(i) * 10 * time.Millisecond)
						a.Cents++
						return 0, map[int]error{1: errDeclined}[i]
					})
					if err != nil {
						cancel(err)
					}
				})
				if handled {
					return 0, nil
				}
				return 0, context.Cause(group)
			})
			m.equal("declined", errors.Is(err, errDeclined), !handled)
			m.equal("temporary", errors.Is(err, entity.ErrTemporary), false)
		}
		m.equal("takings", []int{m.call(m.add, "0", 0), m.call(m.add, "1", 0), m.call(m.add, "2", 0)}, []int{1, 0, 1})
	})
}

func TestWhyNamesATypeWithQueues(t *testing.T) {
	onMarket(t, "shop", func(m *market) {
		m.start()
		var shops atomic.Int64
		for _, step := range []int64{1, 0} {
			repeat(6, time.Second, func(i int) {
				m.ok(m.run(i, func(_ *account, c entity.Ctx) (int, error) {
					defer time.Sleep(100 * time.Millisecond)
					return m.add(c, m.shops.On(c), fmt.Sprint(shops.Add(step)), 1)
				}))
			})
			advised := false
			for i := range m.Size() {
				for _, w := range observe.Of(m.Node(i)).Reporters.Waits() {
					advised = advised || strings.Contains(w.Why, `type "shop"`) && strings.Contains(w.Act, "Send")
				}
			}
			m.equal("advice", advised, step == 0)
		}
	})
}
