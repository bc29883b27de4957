package sim

import (
	"maps"
	"slices"
	"time"
)

// The faults in this file must remove no member. They come after the cluster has recovered from a
// storm, because another fault at the same time could justify a removal.

// shortPartition is the shortest default of StableAfter. The resolver's wait begins only once a
// member is unreachable, which leaves the others some seconds to notice that it is back.
const shortPartition = 7 * time.Second

// surviveShortPartition fails if a partition that heals within StableAfter removes a member. No
// safety check notices that, because a decision that comes too early still leaves one cluster.
func surviveShortPartition(w *World) {
	w.net.heal() // The storm may have left a bad link, behind which a node cannot join.
	awaitQuiet(w)
	if n, ok := w.some(); ok {
		cutOffBriefly(w, n)
	}
}

// surviveLateVerdict fails if a verdict removes a member although it reaches the store long after
// that member is back. Its writer must have closed the slot by then. Random delays rarely test this:
// the writer repeats its request, and all of the copies must be late.
func surviveLateVerdict(w *World) {
	awaitQuiet(w)
	if n, ok := w.some(); ok {
		w.store.verdictDelay = maxOvertaken
		w.faultf("verdicts take %v to reach the store", maxOvertaken)
		w.cutStore(shortPartition, n) // No witness proposes a member that holds its liveness lease.
		cutOffBriefly(w, n)
	}
}

// awaitQuiet waits for the restarts and the late joins that the storm has planned beyond its end.
func awaitQuiet(w *World) {
	w.Run(30 * time.Second)
	w.Eventually(2*time.Minute, Converged)
}

// cutOffBriefly cuts a node off from all others, and fails if any member stops because of that.
func cutOffBriefly(w *World, n *node) {
	paths := maps.Clone(w.stats.rare)
	defer func() { w.stats.rare = paths }() // The storms must take the rare paths without this help.
	members := slices.DeleteFunc(slices.Clone(w.nodes), func(o *node) bool { return !o.isMember() })
	d := w.newDivide([]*node{n}, w.allBut(n))
	w.faultf("%s is cut off for %v", n.id, shortPartition)
	w.Run(shortPartition)
	d.end()
	w.Run(maxOvertaken) // until the last delayed request has arrived
	w.Eventually(time.Minute, Converged)
	for _, m := range members {
		if !m.running() {
			w.failf("%s has stopped, although %s was cut off for only %v", m.id, n.id, shortPartition)
		}
	}
}
