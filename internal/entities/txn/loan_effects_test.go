//go:build full || acceptance

package txn_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/troupe-go/troupe/entity"
)

func TestTimersAndCallbacksOfABorrowedEntityFollowTheOutcome(t *testing.T) {
	onMarket(t, "shop", func(m *market) {
		m.start()
		for i := range 12 {
			shop, outcome := fmt.Sprint("north/", i), []error{nil, errDeclined}[i%2]
			m.call(m.add, shop, 1)
			time.Sleep(time.Millisecond)
			var callbacks atomic.Int64
			sell := func(a *account, c entity.Ctx) (int, error) {
				a.Cents += 10
				m.add.After(c, "bonus", time.Second, 100)
				c.AfterCommit(func(context.Context) { callbacks.Add(1) })
				return m.add(c, m.shops.On(c), "other", 1)
			}
			_, err := m.run("ann", func(_ *account, c entity.Ctx) (int, error) {
				_, err := m.at(c, shop, sell)
				return 0, cmp.Or(err, outcome)
			})
			m.equal("outcome", err, outcome)
			time.Sleep(2 * time.Second)
			m.equal("takings and callbacks", fmt.Sprint(m.call(m.add, shop, 0), callbacks.Load()), []string{"111 1", "1 0"}[i%2])
		}
	})
}

// The time should grow in proportion to the number of goroutines.
func BenchmarkCallsFromManyGoroutines(b *testing.B) {
	shops := entity.Stored[int]("shop")
	add := entity.Method(shops, "add", func(sum *int, _ entity.Ctx, n int) (int, error) { *sum += n; return *sum, nil })
	spread := entity.Transaction(shops, "spread", func(_ *int, c entity.Ctx, n int) (int, error) {
		errs := make([]error, n)
		together(n, func(i int) { _, errs[i] = add(c, shops.On(c), fmt.Sprint(i%20), 1) })
		return 0, errors.Join(errs...)
	})
	sandbox := entity.NewStrictSandbox()
	defer sandbox.Close()
	client, err := shops.In(sandbox)
	if err != nil {
		b.Fatal(err)
	}
	for _, n := range []int{300, 3000} {
		b.Run(fmt.Sprint(n), func(b *testing.B) {
			for b.Loop() {
				if _, err := spread(b.Context(), client, "main", n); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
