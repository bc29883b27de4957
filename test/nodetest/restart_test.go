//go:build full || acceptance

package nodetest

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/troupetest"
)

// If it counted as downed, the next coordinator would wait for the downing margin. Any member may let the
// successor in, not only the leader.
func TestNodeThatRestartsAtOnceHasStillExited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db := store.NewMemory()
		id := func(n *troupe.Node) (troupe.ID, error) { return n.ID(), nil }
		c := troupetest.New(t, 6, id, func(_ int, cfg *troupe.Config) { cfg.Store = db })
		for i := range c.Size() {
			old := c.App(i)
			if err := errors.Join(c.Leave(i), c.Restart(i)); err != nil {
				t.Fatal(err)
			}
			time.Sleep(3 * time.Second)
			for j := range c.Size() {
				if v := c.Node(j).View(); !v.AllEnded || j != i && !v.Ended(old) {
					t.Errorf("node %d does not know that node %d exited: %v", j, i, v.Departed)
				}
			}
		}
	})
}
