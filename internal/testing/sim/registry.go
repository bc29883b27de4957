package sim

import (
	"cmp"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/cluster/gossip"
)

const (
	registrationTTL = 12 * time.Second // how long the store lists a node after its last refresh
	vacantFor       = 6 * time.Second  // how long members get to return after their rows have expired
)

// A registration is a node's row in the store. All rows that have not expired name the same cluster.
type registration struct {
	cluster member.ClusterID
	until   time.Time
	vacant  time.Time // since when this node has found no row; zero if it has found one
}

// registered returns the nodes that the store lists, and their cluster. If all rows have expired, it
// returns the addresses of those rows, because their nodes may have lost only the store.
func (w *World) registered() (listed gossip.JoinContacts) {
	var lapsed []member.Address
	for _, n := range w.processes() {
		switch {
		case w.now.Before(n.registration.until):
			listed.Contacts = append(listed.Contacts, n.id.Address)
			listed.ID = n.registration.cluster
		case !n.registration.until.IsZero():
			lapsed = append(lapsed, n.id.Address)
		}
	}
	if listed.ID == 0 {
		listed.Contacts = lapsed
	}
	return listed
}

// register runs a node's discovery through the store, once a second. Unlike package bootstrap, it
// has no quick restart after a crash of all nodes.
func (w *World) register(n *node) {
	w.afterOn(n, time.Second, func() { w.register(n) })
	row := &n.registration
	if w.storeBackAt(n).After(w.now) {
		row.vacant = time.Time{}
		return
	}
	if !n.isMember() { // The row of a joiner that starts over would keep its former cluster alive.
		row.until = time.Time{}
	}
	listed := w.registered()
	w.step(n, listed)
	row.vacant = cmp.Or(row.vacant, w.now)
	if listed.ID != 0 {
		row.vacant = time.Time{}
	}
	isVacant := listed.ID == 0 && (len(listed.Contacts) == 0 || w.now.Sub(row.vacant) >= vacantFor)
	switch {
	case !n.isMember() && isVacant:
		w.sometimes("the store chooses the bootstrap node")
		w.step(n, gossip.Found{ID: member.ClusterID(w.rand.Uint64() | 1)})
	case n.isMember() && listed.ID != 0 && listed.ID != n.view.Cluster:
		w.step(n, gossip.Void{Text: "the store lists another cluster"})
	}
	if n.isMember() {
		*row = registration{cluster: n.view.Cluster, until: w.now.Add(registrationTTL)}
	}
}
