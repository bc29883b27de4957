package sim

import (
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/cluster/gossip"
)

// registrationTTL is how long the store lists a node after its last refresh.
const registrationTTL = 10 * time.Second

// A registration is a node's row in the store. All rows that have not expired name the same cluster.
type registration struct {
	cluster member.ClusterID
	until   time.Time
}

// registered returns the nodes that the store lists, and their cluster.
func (w *World) registered() (listed gossip.JoinContacts) {
	for _, n := range w.nodes {
		if w.now.Before(n.registration.until) {
			listed.Contacts = append(listed.Contacts, n.id.Address)
			listed.ID = n.registration.cluster
		}
	}
	return listed
}

// register runs a node's discovery through the store, once a second. Unlike package bootstrap, it
// does not challenge members whose rows have expired, so clusters are replaced more often here.
func (w *World) register(n *node) {
	w.afterOn(n, time.Second, func() { w.register(n) })
	if w.leases.hangsUntil.After(w.now) {
		return
	}
	listed := w.registered()
	w.step(n, listed)
	switch {
	case !n.isMember() && listed.ID == 0:
		w.sometimes("the store chooses the bootstrap node")
		w.step(n, gossip.Found{ID: member.ClusterID(w.rand.Uint64() | 1)})
	case n.isMember() && listed.ID != 0 && listed.ID != n.view.Cluster:
		w.step(n, gossip.Void{Text: "the store lists another cluster"})
	}
	if n.isMember() {
		n.registration = registration{n.view.Cluster, w.now.Add(registrationTTL)}
	}
}
