//go:build full || acceptance

package nodetest

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/sbr"
)

// Without a store, some members lose their links and their addresses, and run on.
func TestSuccessorsFormNoClusterBesideTheirPredecessors(t *testing.T) {
	for name, tt := range map[string]struct {
		size     int
		lost     []int
		strategy sbr.Strategy
		rejoins  bool // the predecessors lose, so their successors join the others
	}{
		"the lower of two":  {size: 2, lost: []int{0}},
		"the higher of two": {size: 2, lost: []int{1}, rejoins: true},
		"one of three":      {size: 3, lost: []int{0}, rejoins: true},
		"two of three":      {size: 3, lost: []int{1, 2}},
		"two of five":       {size: 5, lost: []int{0, 1}, rejoins: true},
		"the lower half":    {size: 4, lost: []int{0, 1}},
		"the oldest":        {size: 3, lost: []int{0}, strategy: sbr.KeepOldest{}},
	} {
		inWatchedCluster(t, name, layout{noStore: true}, func(c *watchedCluster) {
			var proxy proxyNetwork
			address := func(i int) string { return fmt.Sprint("192.0.2.", i+1) }
			start := func(i int) *troupe.Node {
				return c.add(address(i), proxy.attach, func(cfg *troupe.Config) { cfg.Downing.Strategy = tt.strategy })
			}
			c.seeds = nil
			for i := range tt.size {
				c.seeds = append(c.seeds, address(i)+":2552")
			}
			var nodes []*troupe.Node
			for i := range tt.size {
				nodes = append(nodes, start(i))
				c.wantOneCluster(time.Minute, nodes)
			}
			c.settle(nodes)

			all := slices.Clone(nodes)
			for _, i := range tt.lost {
				proxy.moveBehindPartition(address(i))
			}
			for _, i := range tt.lost {
				nodes[i] = start(i)
				all = append(all, nodes[i])
			}
			if tt.rejoins {
				c.wantOneCluster(15*time.Second, nodes)
			}
			time.Sleep(2 * time.Minute) // The cluster reports a singleton or an entity that runs twice.
			survivors := slices.DeleteFunc(all, func(n *troupe.Node) bool { return !staysUp(n) })
			c.wantOneCluster(time.Second, survivors)
			if first := nodes[0]; !tt.rejoins && len(tt.lost) == 1 && !errors.Is(first.Err(), troupe.ErrRefused) {
				c.t.Errorf("the first seed's successor has the error %v, want ErrRefused\n%s", first.Err(), first.Why())
			}
		})
	}
}
