//go:build full || acceptance

package txn_test

import (
	"errors"
	"fmt"
	"runtime"
	"sync/atomic"
	"testing"
	"time"

	"github.com/troupe-go/troupe/entity"
)

func TestAnOptimisticViewCannotHoldItsCaller(t *testing.T) {
	faults := []func(){func() { time.Sleep(8 * time.Second) }, func() { panic("a bug") }, runtime.Goexit}
	onMarket(t, "shop", func(m *market) {
		var faulty atomic.Bool
		price := entity.View(m.shops, "price", func(_ *account, fault int) (int, error) {
			if faulty.Load() {
				faults[fault]()
			}
			return 0, nil
		}).Optimistic()
		m.start()
		for i := range 6 * len(faults) { // on the caller's node and on others
			shop := fmt.Sprint(i)
			m.call(m.add, shop, 1)
			order := func(_ *account, c entity.Ctx) (int, error) {
				return price(c, m.shops.On(c).WithTimeout(100*time.Millisecond), shop, i/6)
			}
			for range 5 { // the shop promises its price
				m.ok(m.run("ann", order))
				time.Sleep(time.Millisecond)
			}
			faulty.Store(true)
			began := time.Now()
			_, err := m.run("ann", order)
			faulty.Store(false)
			m.equal(fmt.Sprint(i, ": ", err, " is expected"), errors.Is(err, entity.ErrTemporary) || errors.Is(err, entity.ErrViewPanicked), true)
			m.equal("in time", time.Since(began) < 200*time.Millisecond, true)
			m.equal("takings", m.call(m.add, shop, 1), 2)
		}
	})
}
