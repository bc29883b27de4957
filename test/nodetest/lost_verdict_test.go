//go:build full || acceptance

package nodetest

import (
	"slices"
	"testing"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/store"
)

// A firewall briefly refuses the leader, and one of the refused members then fails. The leader must still win for its side.
func TestBriefRefusalsAndACrashDoNotStopTheCluster(t *testing.T) {
	for _, size := range []int{3, 5} {
		for refused := 800 * time.Millisecond; refused <= 2600*time.Millisecond; refused += 600 * time.Millisecond {
			inWorld(t, func(t *testing.T, w *world) {
				db := store.NewMemory()
				var nodes []*troupe.Node
				for _, name := range []string{"n1", "n2", "n3", "n4", "n5"}[:size] {
					nodes = append(nodes, w.startWith(name, withStore(db)))
				}
				w.sees(time.Minute, nodes, nodes)
				time.Sleep(10 * time.Second)
				leader, confirmer, voters := nodes[0], nodes[1], nodes[1:size/2+2]
				others := slices.Delete(slices.Clone(nodes), 1, 2)

				for _, n := range nodes[2:] {
					w.net.Cut(confirmer.ID().Address, n.ID().Address)
				}
				for _, n := range voters {
					w.refuse(leader, n)
				}
				time.Sleep(refused)
				for _, n := range voters {
					w.restore(leader, n)
				}
				w.part(nodes[1:2], others)
				confirmer.Kill()
				time.Sleep(2 * time.Minute)

				if alive := w.lives(0, others); len(alive) != len(others) {
					t.Errorf("refused for %v: %d of %d nodes have survived", refused, len(alive), len(others))
				}
			})
		}
	}
}
