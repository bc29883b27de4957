//go:build full || acceptance

package e2e_test

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/placement"
	"github.com/troupe-go/troupe/store"
)

// Busy tenants are called first, so their shards are the oldest.
func TestANewNodeGetsItsShareOfBusyTenants(t *testing.T) {
	for _, strategy := range []placement.Strategy{nil, placement.LeastShards{AbsoluteLimit: 50}} {
		synctest.Test(t, func(t *testing.T) {
			b := newBank(t, store.NewMemory(), 4, entity.Sharding{Strategy: strategy})
			must(t, b.Leave(3))
			for i := range 5100 {
				_, err := addShop(t.Context(), shops.From(b.App(0)), fmt.Sprint("tenant-", i), 1)
				must(t, err)
			}
			b.deploy("1", 3)
			time.Sleep(90 * time.Second)
			busy := make([]int, 4)
			for i := range 100 {
				busy[b.hostOf(shops, fmt.Sprint("tenant-", i))]++
			}
			t.Logf("busy tenants by node: %v", busy)
			if slices.Min(busy) < 12 || slices.Max(busy) > 38 {
				t.Errorf("with %v, want about 25 on each node", strategy)
			}
		})
	}
}
