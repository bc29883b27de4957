package swarm

import (
	"slices"
	"strings"
	"time"
)

// This file records which node had which kind of failure at what time. Many guarantees have an exception
// for failures, and a check grants it only if the record has one that concerns the case at hand.

// A layer is a set of the parts of the system that can fail.
type layer int

const (
	network layer = 1 << iota // a node's links, or its whole process
	database
	application // callbacks and codecs
	suspension  // a freeze of a process, which is also recorded as a failure of its links

	anyLayer = network | database | application
)

// aftermath is how long a failure may have effects after its end. It covers a downing decision and its margin.
const aftermath = 35 * time.Second

// A failure is a period in which a layer of one node, or of allNodes, did not work.
type failure struct {
	period
	layer layer
	node  int
}

// A separation is a period in which the nodes of one side could not reach the other nodes. If the side is allNodes,
// no node could reach any other. Unlike a failure of the network layer, it is never recorded for the end of a process.
type separation struct {
	period
	side []int
	link []int // the two ends, if only one link of the side was cut; the other nodes were then not cut off
}

func (sim *simulation) noteFailure(l layer, node int, until time.Time) {
	lasts := period{time.Now(), until}
	sim.locked(func() {
		if sim.on[relayed] && l == database { // the links go through the database
			l |= network
			sim.separations = append(sim.separations, separation{period: lasts, side: []int{node}})
		}
		sim.failures = append(sim.failures, failure{lasts, l, node})
	})
}

// noteCutLink records that one node cannot send to another.
func (sim *simulation) noteCutLink(lasts period, from, to int) {
	sim.locked(func() { sim.separations = append(sim.separations, separation{lasts, []int{from}, []int{from, to}}) })
}

var (
	databaseFaults    = strings.Fields(`outage failover lostReply lostRequest lateWrite slowStore overload atCommit`)
	applicationFaults = strings.Fields(`callbacks codecOutage codecBlips`)
)

// noteSharedFault records a fault that is not confined to one node. The others are recorded where they strike.
func (sim *simulation) noteSharedFault(s fault, end time.Time) {
	switch {
	case slices.Contains(databaseFaults, s.kind):
		sim.noteFailure(database, allNodes, end)
	case slices.Contains(applicationFaults, s.kind):
		sim.noteFailure(application, allNodes, end)
	}
}

// failedIn reports whether a failure of the layers, or its aftermath, overlaps a period. If nodes are given,
// the failures of other nodes do not count.
func (sim *simulation) failedIn(p period, layers layer, nodes ...int) (failed bool) {
	sim.locked(func() {
		failed = slices.ContainsFunc(sim.failures, func(f failure) bool {
			concerns := len(nodes) == 0 || f.node == allNodes || slices.Contains(nodes, f.node)
			return f.layer&layers != 0 && concerns && f.affects(p)
		})
	})
	return failed
}

// separatedIn reports whether a separation that cut off node a from node b, or its aftermath, overlaps a period.
func (sim *simulation) separatedIn(p period, a, b int) (separated bool) {
	sim.locked(func() {
		separated = slices.ContainsFunc(sim.separations, func(s separation) bool {
			areApart := slices.Contains(s.side, allNodes) || slices.Contains(s.side, a) != slices.Contains(s.side, b)
			isCutOff := s.link == nil || slices.Contains(s.link, a)
			return areApart && isCutOff && s.affects(p)
		})
	})
	return separated
}

// registrationLost returns the first failure of the layers that may have left a node's registration in the store expired
// during a period. The failure must have lasted long enough for that, and its effect ends with the next renewal.
func (sim *simulation) registrationLost(p period, layers layer, node int) (first failure, lost bool) {
	return sim.registrationLostAfter(18*time.Second, 4*time.Second, p, layers, node)
}

func (sim *simulation) registrationLostAfter(expiry, renewal time.Duration, p period, layers layer, node int) (first failure, lost bool) {
	sim.locked(func() {
		i := slices.IndexFunc(sim.failures, func(f failure) bool {
			hasExpired := min(p.to.Sub(f.from), f.to.Sub(f.from)) >= expiry-renewal
			return f.layer&layers != 0 && f.node == node && hasExpired && p.from.Sub(f.to) <= renewal
		})
		if i >= 0 {
			first, lost = sim.failures[i], true
		}
	})
	return first, lost
}

type period struct{ from, to time.Time }

// affects reports whether the period of a fault, or its aftermath, overlaps another period.
func (p period) affects(other period) bool {
	return !p.from.After(other.to) && p.to.Add(aftermath).After(other.from)
}

func since(t time.Time) period { return period{t, time.Now()} }
