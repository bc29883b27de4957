package entity_test

import (
	"testing"
	"testing/synctest"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/troupetest"
)

func TestPaymentSurvivesACrash(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db := store.NewMemory()
		join := func(n *troupe.Node) (*entity.Client[Wallet], error) { return Wallets.Join(n) }
		cluster := troupetest.New(t, 3, join, func(_ int, cfg *troupe.Config) { cfg.Store = db })
		deposit := func(node int, key string, want int64) {
			got, err := Deposit(entity.WithKey(t.Context(), key), cluster.App(node), "ann", 5)
			if got != want || err != nil {
				t.Fatalf("payment %s: got %d, %v; want %d", key, got, err, want)
			}
		}
		deposit(0, "a", 5)

		host := cluster.Index(cluster.App(0).Region().Why(t.Context(), "ann").Home)
		cluster.Kill(host)

		deposit((host+1)%3, "b", 10) // recovered on another node
		deposit((host+2)%3, "a", 5)  // a retry gets the original reply
	})
}
