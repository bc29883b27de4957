package sim

import (
	"fmt"
	"slices"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
)

// watchClusters looks once a second for two clusters with one ID in one data center. Unlike
// checkExclusion, it also finds nodes that have never known each other.
func (w *World) watchClusters() {
	w.after(time.Second, w.watchClusters)
	nodes := w.processes()
	for i, a := range nodes {
		for _, b := range nodes[:i] {
			w.checkRivals(a, b)
		}
	}
}

func (w *World) checkRivals(a, b *node) {
	areRivals := func() bool {
		sameScope := a.view.Cluster == b.view.Cluster && a.view.DataCenter == b.view.DataCenter
		return sameScope && w.serves(a) && w.serves(b) && !member.Lives(a.view, b.id) && !member.Lives(b.view, a.id)
	}
	if !a.running() || !b.running() || !areRivals() {
		return
	}
	complaint := fmt.Sprintf("%s and %s both serve, and neither has the other as a member", a.id, b.id)
	if w.isClosed(a) && w.isClosed(b) && !w.mayOverlap(exclusionLimit, a, b) {
		w.failf("%s: there are two clusters", complaint)
	}
	w.mustEnd(w.longestMargin(), areRivals, []*node{a, b}, complaint)
}

// isClosed reports whether all peers of a node run and have the same peers. Such a cluster has no
// reason to decide anything, unlike a removed member that has yet to miss the others.
func (w *World) isClosed(n *node) bool {
	own := peers(n.view)
	return !slices.ContainsFunc(own, func(id member.ID) bool {
		peer := w.process(id)
		return peer == nil || !slices.Equal(peers(peer.view), own)
	})
}

// peers returns the members of the viewer's data center that are not Down.
func peers(v *member.View) []member.ID {
	return member.SelectIDs(v.Members, func(m member.Member) bool {
		return m.DataCenter == v.DataCenter && m.Status != member.Down
	})
}
