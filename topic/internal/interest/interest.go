// Package interest tracks which members subscribe to which topics. Each node announces only its
// own subscriptions, directly to each member, so those of a removed node cannot return by way of a
// third. The package does no I/O.
package interest

import (
	"slices"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/sorting"
)

// maxLog is the number of changes kept. A member that is further behind gets the whole set.
const maxLog = 1024

// An Announcement takes a node's set of topic hashes from one version to another.
type Announcement struct {
	From   uint64   `cbor:"1,keyasint"` // 0: Add is the whole set
	To     uint64   `cbor:"2,keyasint"`
	Add    []uint64 `cbor:"3,keyasint"`
	Remove []uint64 `cbor:"4,keyasint"`
}

type peer struct {
	id        member.ID
	reachable bool
	exiting   bool
	heard     bool // it has opened a topic
	absent    bool // it has reported that it has not

	topics  map[uint64]bool // nil until its first announcement
	version uint64          // of topics

	sent, acked uint64 // versions of our set
}

func (p *peer) unknown() bool { return p.topics == nil && !p.absent }

// A Table is one node's knowledge of subscriptions. It is not safe for concurrent use.
type Table struct {
	topics  map[uint64]bool
	version uint64
	log     []uint64 // the topics of the latest changes
	view    *member.View
	peers   []*peer
	byID    map[member.ID]*peer
}

// New returns a table without subscriptions.
func New() *Table { return &Table{topics: map[uint64]bool{}, version: 1} }

// SetView forgets downed and removed members, and reports whether v is a new view.
func (t *Table) SetView(v *member.View) bool {
	if v == t.view {
		return false
	}
	before := t.byID
	t.view, t.peers, t.byID = v, nil, map[member.ID]*peer{}
	for _, m := range v.Members {
		if m.ID == v.Self || m.Status == member.Down {
			continue
		}
		p := before[m.ID]
		if p == nil {
			p = &peer{id: m.ID}
		}
		p.reachable, p.exiting = v.Reachable(m.ID), m.Status == member.Exiting
		t.peers, t.byID[m.ID] = append(t.peers, p), p
	}
	return true
}

// Set records whether this node subscribes to a topic, and returns the argument for Unaware.
func (t *Table) Set(topic uint64, subscribed bool) (version uint64) {
	if t.topics[topic] != subscribed {
		if t.topics[topic] = true; !subscribed {
			delete(t.topics, topic)
		}
		t.version++
		t.log = append(t.log[max(0, len(t.log)-maxLog+1):], topic)
	}
	return t.version
}

// Unaware returns the reachable members that have yet to acknowledge a version.
func (t *Table) Unaware(version uint64) (ids []member.ID) {
	for _, p := range t.peers {
		if p.reachable && !p.exiting && !p.absent && p.acked < version {
			ids = append(ids, p.id)
		}
	}
	return ids
}

// Announce calls send for each member that is behind. Each has one announcement in flight, unless
// retry is set.
func (t *Table) Announce(retry bool, send func(member.ID, Announcement)) {
	for _, p := range t.peers {
		if !p.reachable || p.absent || p.acked >= t.version || p.sent > p.acked && !retry {
			continue
		}
		a := Announcement{To: t.version}
		if behind := t.version - p.acked; behind > uint64(len(t.log)) {
			a.Add = sorting.Keys(t.topics)
		} else {
			a.From = p.acked
			for _, topic := range t.log[len(t.log)-int(behind):] {
				if t.topics[topic] {
					a.Add = append(a.Add, topic)
				} else {
					a.Remove = append(a.Remove, topic)
				}
			}
		}
		p.sent = t.version
		send(p.id, a)
	}
}

// Apply records an announcement and returns the version to acknowledge, or 0.
func (t *Table) Apply(from member.ID, a Announcement) uint64 {
	p := t.byID[from]
	if p == nil {
		return 0
	}
	if !p.heard {
		p.heard, p.absent, p.sent = true, false, 0
	}
	if a.From <= p.version && p.version < a.To {
		if a.From == 0 {
			p.topics = map[uint64]bool{}
		}
		for _, topic := range a.Add {
			p.topics[topic] = true
		}
		for _, topic := range a.Remove {
			delete(p.topics, topic)
		}
		p.version = a.To
	}
	return p.version
}

// Acknowledged records that a member has a version of this node's set.
func (t *Table) Acknowledged(from member.ID, version uint64) {
	if p := t.byID[from]; p != nil {
		p.heard, p.absent, p.acked = true, false, max(p.acked, min(version, t.version))
	}
}

// NoPort records that a member has opened no topic. It announces itself when it does.
func (t *Table) NoPort(from member.ID) {
	if p := t.byID[from]; p != nil && !p.heard {
		p.absent = true
	}
}

// Informed reports whether the subscriptions of all reachable members are known.
func (t *Table) Informed() bool {
	return !slices.ContainsFunc(t.peers, func(p *peer) bool { return p.reachable && !p.exiting && p.unknown() })
}

// Reachable reports whether id is a member that can be expected to answer.
func (t *Table) Reachable(id member.ID) bool {
	p := t.byID[id]
	return p != nil && p.reachable
}

// Targets returns the other members that subscribe to a topic, and optionally those whose
// subscriptions are unknown.
func (t *Table) Targets(topic uint64, unknown bool) (ids []member.ID) {
	for _, p := range t.peers {
		if p.topics[topic] || unknown && p.unknown() {
			ids = append(ids, p.id)
		}
	}
	return ids
}
