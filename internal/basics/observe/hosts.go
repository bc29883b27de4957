package observe

import (
	"maps"
	"slices"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/printable"
	"github.com/troupe-go/troupe/internal/basics/sorting"
)

// WaitHost is the kind of the wait of entity types for a node that does not answer.
const WaitHost member.WaitKind = "host"

// RemovalLag is how much later than this node a coordinator may see a removal, and so end its margin.
const RemovalLag = 3 * time.Second

// A Placement lists the other nodes that an entity type needs: its hosts and its coordinator.
type Placement struct {
	Type    string
	Ring    bool
	Peers   func() []Peer // must not block
	Waiting func() int    // this node's messages that no host has confirmed
}

// A Peer is a node that a type needs.
type Peer struct {
	ID        member.ID
	MarginEnd time.Time // of its downing margin; zero until it is removed
}

// inMargin reports whether a removed peer's shards may still be unavailable.
func (p Placement) inMargin(now time.Time, peer Peer) bool {
	if peer.MarginEnd.IsZero() || now.Before(peer.MarginEnd) {
		return true
	}
	return now.Before(peer.MarginEnd.Add(RemovalLag)) && p.Waiting() > 0
}

// Placements holds the placements of a node's entity types.
type Placements struct{ Registry[Placement] }

// Waits returns one wait for each node that does not answer and that a type needs. late lists the
// reachable members whose heartbeats are overdue.
func (p *Placements) Waits(now time.Time, view *member.View, late []member.ID) (waits []member.Wait) {
	hosts := map[member.ID]*silentHost{}
	for _, placement := range p.Sources() {
		for _, peer := range placement.Peers() {
			state := silence(now, view, late, peer, placement)
			if state == "" {
				continue
			}
			if hosts[peer.ID] == nil {
				hosts[peer.ID] = &silentHost{state: state}
			}
			hosts[peer.ID].add(now, placement, peer)
		}
	}
	for _, id := range sorting.Collect(maps.Keys(hosts), member.ID.Compare) {
		waits = append(waits, hosts[id].wait(id))
	}
	return waits
}

// silence describes the state of a peer that holds up a type, and is empty for any other.
func silence(now time.Time, view *member.View, late []member.ID, peer Peer, p Placement) string {
	m, isMember := view.Member(peer.ID)
	_, removed := view.End(peer.ID)
	ended := view.Ended(peer.ID) || slices.Contains(view.Crashed, peer.ID)
	switch {
	case ended, m.Status == member.Exiting:
		return ""
	case removed && p.inMargin(now, peer):
		return "was removed, and may still run its shards"
	case m.Status == member.Down:
		return "was downed, and is being removed"
	case isMember && !view.Reachable(peer.ID):
		return "is unreachable"
	case isMember && slices.Contains(late, peer.ID):
		return "does not answer heartbeats"
	default:
		return ""
	}
}

// A silentHost collects the types that wait for one node.
type silentHost struct {
	state       string
	types       []string
	coordinated bool // some type has a coordinator
	until       time.Time
}

func (h *silentHost) add(now time.Time, p Placement, peer Peer) {
	h.types = append(h.types, p.Type)
	h.coordinated = h.coordinated || !p.Ring
	if peer.MarginEnd.After(now) && peer.MarginEnd.After(h.until) {
		h.until = peer.MarginEnd
	}
}

func (h *silentHost) wait(id member.ID) member.Wait {
	act := "check that node's process and network"
	if h.coordinated {
		act += "; its shards move within seconds if it is evicted, which needs an available Config.Store or Config.Leases, " +
			"the strategy LeaseMajority and no NoFastFailover; otherwise they move after its removal and the downing margin"
	}
	return member.Wait{
		What: WaitHost, Until: h.until, Act: act,
		Why: "entity types wait for a node that hosts or coordinates their shards: " + typeList(h.types),
		On:  []member.Blocker{{Node: id, Why: h.state}},
	}
}

// maxTypeNames bounds the names in one text.
const maxTypeNames = 10

func typeList(names []string) string {
	names = slices.Sorted(slices.Values(names))
	return printable.List(names, maxTypeNames)
}
