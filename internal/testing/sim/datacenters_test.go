package sim

import (
	"testing"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/cluster/gossip"
)

// hideMember leaves one member in the east that the west has never heard of. It returns that member,
// and the partition, whose side 1 is the west. Node 0 is the listed member of the east, and node 1 the west.
func hideMember(w *World) (hidden *node, d *divide) {
	w.configure = func(_ int, cfg *gossip.Config) { cfg.DataCenter = "east" }
	w.centers[1] = "west"
	startWithLog(w, 2, true)
	d = w.newDivide(w.nodes[:1], w.nodes[1:])
	hidden = startInTheEast(w, d, 0)
	w.Eventually(10*time.Second, serving(hidden))
	w.Run(2 * time.Second)
	return hidden, d
}

func startInTheEast(w *World, d *divide, side int) *node {
	place := w.claim()
	d.put(place, side)
	w.boot(place, w.joining(place))
	return w.nodes[place]
}

// The operator tries to down the last listed member of the east, through a node that does not know the
// other one. A new node must not start the east again, whatever keeps the unlisted member from noticing it.
func TestDataCenterDoesNotStartAgainBesideUnlistedMembers(t *testing.T) {
	for name, trouble := range map[string]func(w *World, hidden *node){
		"the unlisted member is healthy":   func(*World, *node) {},
		"the unlisted member has no store": func(w *World, hidden *node) { w.cutStore(time.Minute, hidden) },
		"the unlisted member is frozen":    func(w *World, hidden *node) { hidden.pausedUntil = w.now.Add(30 * time.Second) },
	} {
		t.Run(name, func(t *testing.T) {
			storms(t, Seeds(5), func(w *World) {
				hidden, d := hideMember(w)
				listed, west := w.nodes[0], w.nodes[1]
				w.killAndDownThrough(listed, west)
				w.Run(10 * time.Second)
				trouble(w, hidden)
				joiner := startInTheEast(w, d, 1)
				w.Run(3 * time.Second)
				w.downByHand(listed.id, joiner)
				w.Run(22 * time.Second)
				if w.serves(joiner) {
					w.failf("%s serves, and does not know %s", joiner.id, hidden.id)
				}
				d.end()
				w.Eventually(2*time.Minute, Converged)
				w.Eventually(time.Minute, serving(hidden))
				w.Eventually(time.Minute, serving(joiner))
			})
		})
	}
}

// startTheWestAfterALoss starts three members in the west, and a fourth that crashes. Later nodes are in the east.
func startTheWestAfterALoss(w *World) {
	const size = 4
	w.configure = func(place int, cfg *gossip.Config) {
		cfg.DataCenter = "west"
		if place >= size {
			cfg.DataCenter = "east"
		}
	}
	startWithLog(w, size, true)
	w.end(w.nodes[size-1], "killed")
	w.Run(30 * time.Second)
}

// addServing starts a node, which must serve within a few seconds.
func addServing(w *World) *node {
	w.add()
	n := w.nodes[len(w.nodes)-1]
	w.Eventually(5*time.Second, serving(n))
	return n
}

func TestDataCenterStartsWithinSeconds(t *testing.T) {
	for name, script := range map[string]func(w *World){
		"in an outage of the store": func(w *World) {
			w.store.hangsUntil = w.now.Add(time.Minute)
			addServing(w)
		},
		"after its only member has left": func(w *World) {
			first := addServing(w)
			w.leave(first)
			w.Run(10 * time.Second)
			w.boot(first.place, w.joining(first.place))
			w.Eventually(5*time.Second, serving(w.nodes[first.place]))
		},
		"after its only member has crashed and been downed": func(w *World) {
			first := addServing(w)
			w.Run(5 * time.Second)
			w.killAndDownThrough(first, w.nodes[0])
			w.Run(5 * time.Second)
			addServing(w)
		},
		"although one of its first members restarts": func(w *World) {
			w.Start(3)
			w.Run(6 * time.Second)
			last := w.nodes[len(w.nodes)-1]
			w.end(last, "killed")
			w.Run(2 * time.Second)
			w.boot(last.place, w.joining(last.place))
			for _, n := range w.nodes[len(w.nodes)-3:] {
				w.Eventually(5*time.Second, serving(n))
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			storms(t, Seeds(5), func(w *World) {
				startTheWestAfterALoss(w)
				script(w)
			})
		})
	}
}

// A dead member of another data center never sees the new one.
func TestNewMemberNeedsNoStoreWhileAnotherDataCenterIsDead(t *testing.T) {
	storms(t, Seeds(5), func(w *World) {
		w.centers[2] = "west"
		startWithLog(w, 3, true)
		west := w.nodes[2]
		w.end(west, "killed")
		w.Run(20 * time.Second)
		added := addServing(w)
		w.Run(5 * time.Second)
		w.store.hangsUntil = w.now.Add(time.Minute)
		w.Run(30 * time.Second)
		w.Eventually(0, serving(added))
		if !member.Lives(added.view, west.id) {
			w.failf("%s is no longer a member", west.id)
		}
	})
}
