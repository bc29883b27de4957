package txn_test

import (
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/testing/tier"
)

func (m *market) reader(v view, shop string, pause time.Duration) script {
	return func(_ *account, c entity.Ctx) (int, error) {
		defer time.Sleep(pause)
		return v(c, m.shops.On(c), shop, 0)
	}
}

// promise gives each shop a tax of 10, and reads a view until that has a promise.
func (m *market) promise(v view, shops ...string) {
	m.t.Helper()
	for _, shop := range shops {
		m.call(m.setTax, shop, 10)
		m.db.promises.Store(0)
		for customer := range 3 {
			m.ok(m.run(customer, m.reader(v, shop, 0)))
			time.Sleep(time.Millisecond)
		}
		m.equal("promises", m.db.promises.Load(), 2)
	}
}

// during runs a transaction, and f 10 ms after its start. It returns the result and the number of executions.
func (m *market) during(s script, f func()) (outcome [2]int) {
	together(2, func(i int) {
		if i == 1 {
			time.Sleep(10 * time.Millisecond)
			f()
			return
		}
		outcome[0] = m.ok(m.run(0, func(a *account, c entity.Ctx) (int, error) {
			outcome[1]++
			return s(a, c)
		}))
	})
	return outcome
}

func (m *market) quickly(what string, f func()) {
	m.t.Helper()
	took := together(1, func(int) { f() })
	if took > 20*time.Millisecond {
		m.t.Errorf("%s took %v", what, took)
	}
}

func TestOptimisticReaderIsRepeatedOnlyIfItsResultChanges(t *testing.T) {
	tier.Need(t, tier.Full)
	for name, c := range map[string]struct {
		change func(*account, entity.Ctx)
		want   [2]int
	}{
		"another field":  {func(a *account, _ entity.Ctx) { a.Cents++ }, [2]int{10, 1}},
		"the same value": {func(a *account, _ entity.Ctx) { a.Tax = 10 }, [2]int{10, 1}},
		"a new value":    {func(a *account, _ entity.Ctx) { a.Tax = 20 }, [2]int{20, 2}},
		"a deletion":     {func(_ *account, c entity.Ctx) { c.Delete() }, [2]int{0, 2}},
	} {
		for _, how := range []string{"a method", "a participant"} {
			onMarket(t, "shop", func(m *market) {
				change := entity.Method(m.shops, "change", func(a *account, ctx entity.Ctx, _ int) (int, error) { c.change(a, ctx); return 0, nil })
				write := func() { m.call(change, "main", 0) }
				if how == "a participant" {
					write = func() { m.ok(m.run(1, m.reader(view(change), "main", 0))) }
				}
				m.start()
				m.promise(m.tax, "main")
				time.Sleep(30 * time.Second) // the promise outlives a passivation
				m.equal(name+" by "+how, m.during(m.reader(m.tax, "main", time.Second), func() { m.quickly(how, write) }), c.want)
			})
		}
	}
}

func TestOptimisticReaderPassesAWriterButSeesNothingUncommitted(t *testing.T) {
	onMarket(t, "shop", func(m *market) {
		plus := entity.View(m.shops, "plus", func(a *account, n int) (int, error) { return a.Tax + n*a.Cents, nil }).Optimistic()
		m.start()
		m.promise(plus, "main")
		m.during(func(_ *account, c entity.Ctx) (int, error) {
			m.ok(m.add(c, m.shops.On(c), "main", 5))
			time.Sleep(500 * time.Millisecond)
			return m.add(c, m.shops.On(c), "main", -5)
		}, func() {
			m.quickly("a promised view", func() { m.ok(m.run(1, m.reader(plus, "main", 0))) })
			m.ok(m.run(1, func(_ *account, c entity.Ctx) (int, error) {
				m.equal("another argument", m.ok(plus(c, m.shops.On(c), "main", 1)), 10)
				return 0, nil
			}))
		})
	})
}

// Two shops always have the same tax. No reaction to a difference reaches the caller.
func TestAnOutdatedResultFailsNoTransaction(t *testing.T) {
	for name, react := range map[string]func(*market, entity.Ctx) error{
		"success":   func(*market, entity.Ctx) error { return nil },
		"rejection": func(*market, entity.Ctx) error { return errDeclined },
		"temporary": func(*market, entity.Ctx) error { return entity.ErrTemporary },
		"panic":     func(*market, entity.Ctx) error { panic("the taxes differ") },
		"a hang":    func(_ *market, c entity.Ctx) error { <-c.Done(); return c.Err() },
		"endless calls": func(m *market, c entity.Ctx) (err error) {
			for i := 0; err == nil; i++ {
				_, err = m.tax(c, m.shops.On(c), fmt.Sprint(i), 0)
			}
			return err
		},
	} {
		onMarket(t, "shop", func(m *market) {
			m.start()
			m.promise(m.tax, "a", "b")
			m.equal(name, m.during(func(a *account, c entity.Ctx) (int, error) {
				first, _ := m.reader(m.tax, "a", 100*time.Millisecond)(a, c)
				second, err := m.tax(c, m.shops.On(c), "b", 0)
				if first != second {
					err = react(m, c)
				}
				return first + second, err
			}, func() {
				m.ok(m.run(1, func(_ *account, c entity.Ctx) (int, error) {
					m.ok(m.setTax(c, m.shops.On(c), "a", 20))
					return m.setTax(c, m.shops.On(c), "b", 20)
				}))
			}), [2]int{40, 2})
		})
	}
}

func TestOptimisticViewsAllowNoWriteSkewOrLostUpdate(t *testing.T) {
	onMarket(t, "shop", func(m *market) {
		m.start()
		m.promise(m.tax, "a", "b", "same")
		for shops, want := range map[[2]string]int{{"a", "b"}: 12, {"missing", "absent"}: 2, {"same", "same"}: 12} {
			var written [2]int
			together(2, func(i int) {
				written[i] = m.ok(m.run(i, func(a *account, c entity.Ctx) (int, error) {
					n, _ := m.reader(m.tax, shops[i], 10*time.Millisecond)(a, c) // a failed lock fails the execution
					_, _ = m.setTax(c, m.shops.On(c), shops[1-i], n+1)
					return m.tax(c, m.shops.On(c), shops[1-i], 0)
				}))
			})
			m.equal(fmt.Sprint(shops), max(written[0], written[1]), want)
		}
	})
}

func TestAViewThatKeepsChangingStarvesNobody(t *testing.T) {
	onMarket(t, "shop", func(m *market) {
		m.start()
		m.promise(m.tax, "main")
		repeat(2, 5*time.Second, func(i int) {
			if i == 0 {
				m.call(m.setTax, "main", time.Now().Nanosecond())
				time.Sleep(40 * time.Millisecond)
				return
			}
			outcome := m.during(m.reader(m.tax, "main", 30*time.Millisecond), func() {})
			m.equal("at most two executions", outcome[1] <= 2, true)
		})
		revocations := m.db.markers.Load() - m.db.repeated.Load()
		m.equal("few revocations", revocations <= 8, true)
		m.equal("one change repeats each", m.db.repeated.Load(), revocations)
		m.call(m.setTax, "main", 10)
		time.Sleep(3 * time.Minute)
		m.promise(m.tax, "main")
	})
}

// Shop a waits for b, whose holder then reads a. That reader must not wait for a without the order of locks.
func TestOptimisticReaderFormsNoCycle(t *testing.T) {
	for _, role := range []string{"initiator", "participant"} {
		for _, readAt := range []time.Duration{15 * time.Millisecond, 30 * time.Millisecond} { // before and after a's call
			onMarket(t, "shop", func(m *market) {
				m.start()
				m.promise(m.tax, "a", "b")
				forward := m.register(func(_ *account, c entity.Ctx) (int, error) {
					time.Sleep(10 * time.Millisecond)
					return m.add(c, m.shops.On(c), "b", 1)
				})
				began := time.Now()
				m.during(func(_ *account, c entity.Ctx) (int, error) {
					_, _ = m.add(c, m.shops.On(c), "b", 1) // a failed lock fails the execution
					time.Sleep(readAt)
					return m.tax(c, m.shops.On(c), "a", 0)
				}, func() {
					if role == "initiator" {
						m.call(m.transact[m.shops], "a", forward)
						return
					}
					m.ok(m.run(1, func(_ *account, c entity.Ctx) (int, error) {
						return m.transact[m.shops](c, m.shops.On(c), "a", forward)
					}))
				})
				m.equal(role, []any{time.Since(began) < 200*time.Millisecond, m.call(m.add, "b", 0)}, []any{true, 2})
			})
		}
	}
}

func TestOptimisticViewMayReadTheClockOrPanic(t *testing.T) {
	onMarket(t, "shop", func(m *market) {
		began := time.Now()
		price := entity.View(m.shops, "price", func(a *account, _ int) (int, error) { return 100/a.Tax + int(time.Since(began).Minutes()), nil }).Optimistic()
		m.start()
		m.promise(price, "a", "b")
		m.call(m.setTax, "b", 0)
		_, err := m.run(0, m.reader(price, "b", 0))
		m.equal("a panic", errors.Is(err, entity.ErrViewPanicked), true)
		time.Sleep(time.Minute)
		m.equal("a minute later", m.ok(m.run(0, m.reader(price, "a", 0))), 11)
	})
}

func TestAChangeWaitsForItsRevocation(t *testing.T) {
	onMarket(t, "shop", func(m *market) {
		m.start()
		m.promise(m.tax, "a", "b")
		m.db.stuck.Store(true)
		began := time.Now()
		m.during(m.reader(view(m.setTax), "a", 0), func() {
			m.quickly("another shop", func() { m.ok(m.run(1, m.reader(m.tax, "b", 0))) })
			time.AfterFunc(time.Second, func() { m.db.stuck.Store(false) })
		})
		m.equal("it has waited", time.Since(began) > time.Second, true)
		m.equal("the tax", m.ok(m.run(1, m.reader(m.tax, "a", 0))), 0)
	})
}

func TestWhySuggestsAnOptimisticView(t *testing.T) {
	onMarket(t, "shop", func(m *market) {
		m.start()
		m.promise(m.tax, "main")
		suggested := func(v view, write func()) bool {
			time.Sleep(5 * time.Second)
			repeat(2, 3*time.Second, func(i int) {
				time.Sleep(10 * time.Millisecond)
				if i == 0 {
					m.ok(m.run(0, m.reader(v, "main", 100*time.Millisecond)))
				} else {
					write()
				}
			})
			return strings.Contains(fmt.Sprintf("%#v %#v %#v", m.Node(0).Why(), m.Node(1).Why(), m.Node(2).Why()), "declare it with Optimistic")
		}
		method := func() { m.call(m.add, "main", 1) }
		m.equal("beside methods", suggested(m.cents, method), true)
		m.equal("beside transactions", suggested(m.cents, func() { m.ok(m.run(1, m.reader(view(m.add), "main", 0))) }), true)
		m.equal("without writers", suggested(m.cents, func() {}), false)
		m.equal("with the option", suggested(m.tax, method), false)
	})
}

// A saltedCodec gives each encoding other bytes, as encryption does.
type saltedCodec struct{}

func (saltedCodec) Name() string { return "salted" }

func (saltedCodec) Append(dst []byte, v any) ([]byte, error) {
	data, err := json.Marshal(v)
	return append(append(dst, rand.Text()[:8]...), data...), err
}

func (saltedCodec) Decode(data []byte, into any) error { return json.Unmarshal(data[8:], into) }

type clerk struct{ Name string }

func (c clerk) CallerName() string { return c.Name }

// A participant makes the call, and each caller has a result of its own.
func TestOptimisticViewWithCallersAndEncryption(t *testing.T) {
	onMarket(t, "shop", func(m *market) {
		share := entity.CallerView(m.shops, "share", func(a *account, who clerk, _ int) (int, error) {
			return map[string]int{"ann": a.Tax, "bob": a.Cents}[who.Name], nil
		}).Optimistic()
		m.start()
		m.call(m.setTax, "main", 10)
		nested := m.register(m.reader(share, "main", 100*time.Millisecond))
		outer := m.register(func(_ *account, c entity.Ctx) (int, error) {
			return m.transact[m.shops](c, m.shops.On(c), "branch", nested)
		})
		readAs := func(name string) int {
			ctx, err := entity.WithCaller(m.t.Context(), clerk{name})
			m.ok(0, err)
			return m.ok(m.transact[m.customers](ctx, m.customers.From(m.App(0)), name, outer))
		}
		for range 2 {
			m.equal("shares", []int{readAs("ann"), readAs("bob")}, []int{10, 0})
			m.call(m.setTax, "main", 10)
		}
		m.equal("promises and revocations", []int64{m.db.promises.Load(), m.db.markers.Load()}, []int{2, 0})
		time.AfterFunc(50*time.Millisecond, func() { m.call(m.add, "main", 3) })
		m.equal("a share that has changed", readAs("bob"), 3)
	}, entity.Codec(saltedCodec{}))
}
