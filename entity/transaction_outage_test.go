//go:build full || acceptance

package entity_test

import (
	"testing"
	"time"

	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/entity"
)

func TestTheRepeatOfATransactionWaitsForItsTurnAndHasNoEffect(t *testing.T) {
	onBanks(t, func(t *testing.T, b *bank) {
		end := time.Now().Add(4 * time.Minute)
		failing := b.method(func(*pouch, entity.Ctx, string) (int, error) {
			if time.Now().Before(end) {
				return 0, entity.ErrTemporary
			}
			return 0, nil
		})
		b.start()
		pay := func(key string) {
			equal(t, b.transfer.SendDurable(entity.WithKey(t.Context(), key), b.App(0), "ann", remittance{"bob", 100}), nil)
		}
		pay("first")
		equal(t, failing.SendDurable(t.Context(), b.App(0), "ann", ""), nil)
		pay("second")
		pay("first")
		time.Sleep(3 * time.Minute)
		pending := 0
		for _, backlog := range deliver.Backlogs(b.Node(0)) {
			pending += backlog.Pending
		}
		equal(t, pending, 3)
		equal(t, b.balances("ann", "bob"), "900 1100")
		time.Sleep(2 * time.Minute)
		b.expect("800 1200")
	})
}
