//go:build full || acceptance

package nodetest

import (
	"errors"
	"testing"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/store"
)

// A firewall refuses a live node's connections until the others confirm its crash. The node reaches them again for a
// moment, but a partition begins before it hears the verdict. The others have removed it, so they request no lease.
func TestANodeWhoseCrashWasConfirmedCannotWinThePartitionThatFollows(t *testing.T) {
	for refused := 800 * time.Millisecond; refused <= time.Second; refused += 25 * time.Millisecond {
		for _, connected := range []time.Duration{50 * time.Millisecond, 100 * time.Millisecond, 200 * time.Millisecond} {
			inWorld(t, func(t *testing.T, w *world) {
				db := withStore(store.NewMemory())
				nodes := []*troupe.Node{w.startWith("n1", db), w.startWith("n2", db), w.startWith("n3", db)}
				majority, suspect := nodes[:2], nodes[2]
				w.sees(time.Minute, nodes, nodes)
				for _, n := range majority {
					w.net.Delay(n.ID().Address, suspect.ID().Address, 20*time.Millisecond)
					w.net.Delay(suspect.ID().Address, n.ID().Address, 20*time.Millisecond)
				}
				time.Sleep(10 * time.Second)

				for _, n := range majority {
					w.refuse(suspect, n)
				}
				time.Sleep(refused)
				for _, n := range majority {
					w.restore(suspect, n)
				}
				time.Sleep(connected)
				w.part(majority, nodes[2:])
				time.Sleep(2 * time.Minute)

				w.sees(time.Second, majority, majority)
				if err := suspect.Err(); !errors.Is(err, troupe.ErrDowned) {
					t.Errorf("refused for %v and connected for %v: the removed node has the error %v, want ErrDowned", refused, connected, err)
				}
			})
		}
	}
}
