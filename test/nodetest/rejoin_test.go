//go:build full || acceptance

package nodetest

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/discover"
)

// eachRejoin runs a test on the nodes n1 to n3, with one and two joiners, and with each way to find the cluster.
// add starts another node in the same way.
func eachRejoin(t *testing.T, test func(c *watchedCluster, nodes []*troupe.Node, joiners int, add func(name string) *troupe.Node)) {
	addresses := []string{"n1:2552", "n2:2552", "n3:2552"}
	for _, tt := range []struct {
		name      string
		layout    layout
		discovery option
	}{
		{"seeds", layout{noStore: true}, withSeeds(addresses...)},
		{"contacts", layout{noStore: true}, withAll(withSeeds(), withContacts(discover.Static(addresses)))},
		{"store without fast failover", layout{unfenced: true}, defaults},
		{"store", layout{}, defaults},
		{"store and ring", layout{ring: true}, defaults},
	} {
		for joiners := 1; joiners <= 2; joiners++ {
			inWatchedCluster(t, fmt.Sprintf("%s, %d joiners", tt.name, joiners), tt.layout, func(c *watchedCluster) {
				test(c, c.form(3, tt.discovery), joiners, func(name string) *troupe.Node { return c.add(name, tt.discovery) })
			})
		}
	}
}

// admitAndCrash starts joiners, and kills their admitter n1 as soon as they have received its welcome.
func (c *watchedCluster) admitAndCrash(admitter *troupe.Node, names []string, add func(string) *troupe.Node) (joiners []*troupe.Node) {
	c.t.Helper()
	delay := func(d time.Duration) {
		c.eachLink(func(from, to troupe.Address) { c.net.Delay(from, to, d) }, []string{"n1"}, names)
	}
	delay(50 * time.Millisecond) // The admitter crashes before it learns that the welcome has arrived.
	for _, name := range names {
		joiners = append(joiners, add(name))
	}
	for _, n := range joiners {
		c.eventually(3*time.Second, n, "a member", func(v *troupe.View) bool { return len(v.Members) > 0 })
	}
	admitter.Kill()
	c.eachLink(c.net.Reset, []string{"n1"}, names)
	delay(0)
	for _, n := range joiners {
		if status := n.Why().Status; status != troupe.Joining {
			c.t.Fatalf("%v is %v, want Joining", n.ID(), status)
		}
	}
	return joiners
}

// wantAllServe checks that the nodes form one cluster, and that each calls entities on all the others.
func (c *watchedCluster) wantAllServe(nodes []*troupe.Node) {
	c.t.Helper()
	c.wantOneCluster(90*time.Second, nodes)
	time.Sleep(time.Minute) // The downing margin passes, and the shards are rebalanced.
	c.wantOneCluster(time.Second, nodes)
	for _, caller := range nodes {
		hosts := c.callAll(caller, time.Second)
		for _, n := range nodes {
			if !slices.Contains(hosts, n.ID().Address.Host) {
				c.t.Errorf("%v has reached no entity on %v", caller.ID(), n.ID())
			}
		}
	}
}

func TestAJoinerOfWhichOnlyItsCrashedAdmitterKnewJoinsAgain(t *testing.T) {
	eachRejoin(t, func(c *watchedCluster, nodes []*troupe.Node, count int, add func(string) *troupe.Node) {
		names, others := []string{"n4", "n5"}[:count], []string{"n2", "n3"}
		unaware := append([]string{"n1"}, names...)
		c.eachLink(c.net.Cut, unaware, others)
		joiners := c.admitAndCrash(nodes[0], names, add)
		c.eachLink(c.net.Reset, unaware, others) // This discards the gossip that the cut has held back.
		for _, n := range nodes[1:] {
			if known := len(n.View().Members); known != len(nodes) {
				c.t.Fatalf("%v knows %d members, want %d", n.ID(), known, len(nodes))
			}
		}
		c.eachLink(c.net.Heal, unaware, others)
		c.wantAllServe(slices.Concat(nodes[1:], joiners))
	})
}

func TestAJoinerWhoseAdmitterWasTheOnlyMemberJoinsItsSuccessor(t *testing.T) {
	for _, downtime := range []time.Duration{500 * time.Millisecond, 40 * time.Second} {
		t.Run(fmt.Sprint("restart after ", downtime), func(t *testing.T) {
			eachRejoin(t, func(c *watchedCluster, nodes []*troupe.Node, count int, add func(string) *troupe.Node) {
				for _, n := range nodes[1:] {
					if err := n.Leave(c.t.Context()); err != nil {
						c.t.Fatal(err)
					}
				}
				c.settle(nodes[:1])
				joiners := c.admitAndCrash(nodes[0], []string{"n2", "n3"}[:count], add)
				time.Sleep(downtime)
				c.wantAllServe(append(joiners, add("n1")))
			})
		})
	}
}
