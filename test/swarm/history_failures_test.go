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

func (sim *simulation) noteFailure(l layer, node int, until time.Time) {
	if sim.on[relayed] && l == database {
		l |= network
	}
	sim.locked(func() { sim.failures = append(sim.failures, failure{period{time.Now(), until}, l, node}) })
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
			overlaps := !f.from.After(p.to) && f.to.Add(aftermath).After(p.from)
			return f.layer&layers != 0 && concerns && overlaps
		})
	})
	return failed
}

// lacksStoreAt reports whether a fault of one node kept it from the database at a time.
func (sim *simulation) lacksStoreAt(at time.Time, node int) (lost bool) {
	sim.locked(func() {
		lost = slices.ContainsFunc(sim.failures, func(f failure) bool {
			lasts := !f.from.After(at) && f.to.After(at)
			return f.layer&database != 0 && f.node == node && lasts
		})
	})
	return lost
}

type period struct{ from, to time.Time }

func since(t time.Time) period { return period{t, time.Now()} }
