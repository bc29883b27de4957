//go:build full || acceptance

package growth

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe/internal/testing/tier"
	"github.com/troupe-go/troupe/projection"
	"github.com/troupe-go/troupe/store"
)

func TestProjectionStatusCostsLittleMoreBesideABackup(t *testing.T) {
	tier.Need(t, tier.Long)
	d := newDatabase(t)
	synctest.Test(t, func(t *testing.T) {
		b := idleBank(t, func() store.Store { return d.open(t) }, 1000, 3)
		defer b.Close()
		status := func() {
			_, err := projection.List(t.Context(), b.Node(0))
			check(t, err)
		}
		synctest.Wait() // for the nodes' own queries
		alone := d.measure(t, status).buffers
		d.beginBackup(t)
		for range 40 {
			concurrently(t, 1000, func(i int) error {
				_, err := deposit(t.Context(), b.App(2), fmt.Sprint(i), 1)
				return err
			})
			time.Sleep(300 * time.Millisecond)
		}
		synctest.Wait()
		if beside := d.measure(t, status).buffers; 2*beside > 3*alone {
			t.Errorf("the status costs %d buffers, and %d beside a backup; want at most 1.5 times as many", alone, beside)
		}
	})
}
