//go:build full || acceptance

package txn_test

import (
	"bytes"
	"errors"
	"fmt"
	"runtime"
	"testing"
	"time"

	"github.com/troupe-go/troupe/entity"
)

func TestAnIdleParticipantHoldsNoGoroutine(t *testing.T) {
	onMarket(t, "shop", func(m *market) {
		m.start()
		for _, want := range []int{20, 0} { // an entity that must be loaded is not borrowed
			sessions := m.ok(m.run("ann", func(_ *account, c entity.Ctx) (int, error) {
				_, err := staggered(20, func(i int) (int, error) { return m.add(c, m.shops.On(c), fmt.Sprint(i), 1) })
				time.Sleep(time.Millisecond)
				stacks := make([]byte, 4<<20)
				return bytes.Count(stacks[:runtime.Stack(stacks, true)], []byte("(*Session).proceed(")), err
			}))
			m.equal("sessions with a goroutine", sessions, want)
			time.Sleep(time.Millisecond)
		}
	})
}

func TestABorrowedEntityCannotHoldItsCaller(t *testing.T) {
	faults := []func(){func() { time.Sleep(8 * time.Second) }, func() { panic("a bug") }, runtime.Goexit}
	onMarket(t, "shop", func(m *market) {
		m.start()
		for i := range 6 * len(faults) { // on the caller's node and on others
			shop := fmt.Sprint(i)
			m.call(m.add, shop, 1)
			time.Sleep(time.Millisecond)
			began := time.Now()
			_, err := m.run("ann", func(_ *account, c entity.Ctx) (int, error) {
				fault := m.register(func(a *account, _ entity.Ctx) (int, error) { a.Cents = 100; faults[i/6](); return 0, nil })
				return m.transact[m.shops](c, m.shops.On(c).WithTimeout(100*time.Millisecond), shop, fault)
			})
			m.equal(fmt.Sprint(err, " is temporary"), errors.Is(err, entity.ErrTemporary), true)
			m.equal("in time", time.Since(began) < 200*time.Millisecond, true)
			m.equal("takings", m.call(m.add, shop, 1), 2)
		}
	})
}

func TestAHandoffAndMessagesWaitForALoan(t *testing.T) {
	onMarket(t, "shop", func(m *market) {
		m.start()
		region := m.shops.From(m.App(0)).Region()
		for i, outcome := range []error{nil, errDeclined, nil} {
			want := m.call(m.add, "main", 1)
			if outcome == nil {
				want += 20
			}
			home, _ := region.Home(region.ShardOf("main"))
			together(3, func(role int) {
				time.Sleep(time.Duration(1+role) * 50 * time.Millisecond)
				switch role {
				case 0:
					_, err := m.run("ann", func(_ *account, c entity.Ctx) (int, error) {
						m.ok(m.add(c, m.shops.On(c), "main", 10))
						time.Sleep(600 * time.Millisecond)
						return m.ok(m.add(c, m.shops.On(c), "main", 10)), outcome
					})
					m.equal("outcome", err, outcome)
				case 1:
					m.equal(fmt.Sprint("takings during loan ", i), m.call(op(m.cents), "main", 0), want)
				default:
					m.ok(0, region.Move(m.t.Context(), region.ShardOf("main"), m.Address((m.Index(home)+1)%3)))
				}
			})
			time.Sleep(time.Second)
			moved, _ := region.Home(region.ShardOf("main"))
			m.equal("moved", moved != home, true)
			m.equal("takings after the handoff", m.call(m.add, "main", 0), want)
		}
	})
}

// A local reply is not encoded, so its write shares memory with the participant's type.
func TestMergingLocalWritesKeepsLaterDeletionsIntact(t *testing.T) {
	onMarket(t, "shop", func(m *market) {
		all := entity.NewIndex(m.shops, "all", func(*account) ([]entity.IndexKey, int) { return []entity.IndexKey{{0}}, 0 })
		remove := entity.Method(m.shops, "remove", func(_ *account, c entity.Ctx, _ int) (int, error) { c.Delete(); return 0, nil })
		m.start()
		for customer := range 6 {
			m.ok(m.run(customer, func(_ *account, c entity.Ctx) (int, error) {
				_, _ = remove(c, m.shops.On(c), "main", 0) // a setback fails the next call too
				return m.add(c, m.shops.On(c), "main", 1)
			}))
		}
		m.call(remove, "main", 0)
		for e, err := range all.Find(m.t.Context(), m.shops.From(m.App(0)), entity.IndexQuery{}) {
			m.t.Errorf("the index has %v, %v; want nothing", e, err)
		}
	})
}
