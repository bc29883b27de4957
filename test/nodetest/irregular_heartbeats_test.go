//go:build full || acceptance

package nodetest

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/troupe-go/troupe"
)

// Gaps that are too short for a suspicion teach the failure detectors to wait longer. A member that is
// replaced right after it has last heard the others then needs longer to miss them.
func TestTheMarginHoldsAfterIrregularHeartbeats(t *testing.T) {
	for _, l := range []layout{{noStore: true}, {unfenced: true}} {
		inWatchedCluster(t, l.String(), l, func(c *watchedCluster) {
			var proxy proxyNetwork
			c.seeds = []string{"192.0.2.1:2552", "192.0.2.2:2552"}
			var nodes []*troupe.Node
			for i := range 3 {
				nodes = append(nodes, c.add(fmt.Sprint("192.0.2.", i+1), proxy.attach))
				c.wantOneCluster(time.Minute, nodes)
			}
			c.settle(nodes)
			random := rand.New(rand.NewPCG(1, 2))
			for range 50 {
				proxy.hold("192.0.2.1", 2800*time.Millisecond)
				time.Sleep(time.Duration(500+random.IntN(1000)) * time.Millisecond)
			}
			c.wantOneCluster(time.Minute, nodes)

			c.host(nodes[0]).store.disconnect()
			proxy.unplug("192.0.2.1")
			nodes[0] = c.add("192.0.2.1", proxy.attach)
			c.wantOneCluster(time.Minute, nodes)
			c.callAll(nodes[0], time.Minute) // The cluster reports a singleton or an entity that runs twice.
			time.Sleep(time.Minute)
		})
	}
}
