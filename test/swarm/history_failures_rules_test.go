package swarm

import (
	"testing"
	"time"
)

// seconds returns a period whose ends are given in seconds after an arbitrary time.
func seconds(from, to int64) period { return period{time.Unix(from, 0), time.Unix(to, 0)} }

func TestOnlyNodesOnDifferentSidesAreSeparated(t *testing.T) {
	sim := new(simulation)
	sim.separations = []separation{{period: seconds(10, 20), side: []int{2, 3}}, {period: seconds(200, 210), side: []int{allNodes}}}
	sim.failures = []failure{{seconds(100, 100), network, 2}}
	for _, c := range []struct {
		name string
		at   int64
		a, b int
		want bool
	}{
		{"from the recorded side", 15, 2, 1, true},
		{"from the other side", 15, 1, 3, true},
		{"within the recorded side", 15, 2, 3, false},
		{"within the other side", 15, 0, 1, false},
		{"before the partition", 9, 1, 2, false},
		{"in the aftermath", 54, 1, 2, true},
		{"after the aftermath", 55, 1, 2, false},
		{"after a kill", 101, 1, 2, false},
		{"while all links are down", 205, 0, 1, true},
	} {
		if got := sim.separatedIn(seconds(c.at, c.at), c.a, c.b); got != c.want {
			t.Errorf("%s: got %v, want %v", c.name, got, c.want)
		}
	}
}

func TestOnlyALongOutageOfANodeCostsItsRegistration(t *testing.T) {
	for _, c := range []struct {
		name    string
		failure failure
		during  period
		want    bool
	}{
		{"a long outage", failure{seconds(0, 40), database, 1}, seconds(30, 30), true},
		{"before the next renewal", failure{seconds(0, 40), database, 1}, seconds(44, 44), true},
		{"after the next renewal", failure{seconds(0, 40), database, 1}, seconds(45, 45), false},
		{"a period that outlasts the outage", failure{seconds(0, 40), database, 1}, seconds(30, 45), true},
		{"early in a long outage", failure{seconds(0, 40), database, 1}, seconds(0, 13), false},
		{"a short outage", failure{seconds(0, 13), database, 1}, seconds(0, 15), false},
		{"an outage of another node", failure{seconds(0, 40), database, 2}, seconds(30, 30), false},
		{"a failure of links", failure{seconds(0, 40), network, 1}, seconds(30, 30), false},
	} {
		sim := new(simulation)
		sim.failures = []failure{c.failure}
		if _, got := sim.registrationLost(c.during, database, 1); got != c.want {
			t.Errorf("%s: got %v, want %v", c.name, got, c.want)
		}
	}
}

func TestACutLinkCutsOffOnlyItsEnds(t *testing.T) {
	sim := new(simulation)
	sim.noteCutLink(seconds(10, 20), 0, 1)
	for _, c := range []struct {
		name       string
		node, from int
		want       bool
	}{
		{"the sender from the recipient", 0, 1, true},
		{"the recipient from the sender", 1, 0, true},
		{"the sender, whose removal a third node reports", 0, 2, true},
		{"a third node, whose removal the sender reports", 2, 0, false},
		{"two other nodes", 2, 3, false},
	} {
		if got := sim.separatedIn(seconds(15, 15), c.node, c.from); got != c.want {
			t.Errorf("%s: got %v, want %v", c.name, got, c.want)
		}
	}
}
