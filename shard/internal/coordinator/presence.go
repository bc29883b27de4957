package coordinator

import (
	"maps"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/shard/internal/protocol"
)

// A presence is what this node has heard about which members have joined a type. A member that it
// has not heard from may have joined. No member gives up a type before it leaves the cluster, so
// only the first word from a member can be that it is absent.
type presence struct {
	states map[member.ID]presenceState
	up     bool // this node has been Up
}

type presenceState uint8

const (
	absent   presenceState = iota + 1
	arriving               // was absent and has joined, but may not be ready to coordinate
	present
)

// see forgets removed members. When this node comes Up, it also forgets who was absent: a member
// that joined the type before it knew this node has not announced itself here.
func (p *presence) see(v *member.View) {
	self, _ := v.SelfMember()
	comesUp := !p.up && self.Status == member.Up
	p.up = p.up || comesUp
	maps.DeleteFunc(p.states, func(id member.ID, state presenceState) bool {
		return member.Absent(v, id) || comesUp && state != present
	})
}

// hear records a message, and reports whether that changes who lacks the type. With coordinated,
// a member that was absent counts as arriving until it sends more than its first questions.
func (p *presence) hear(from member.ID, msg protocol.Message, coordinated bool) (changed bool) {
	switch m := msg.(type) {
	case nil:
		if p.states[from] != 0 {
			return false
		}
		p.states[from] = absent
		return true
	case protocol.GetHighestTerm, protocol.HighestTerm, protocol.Acceptance, protocol.Declaration:
		if coordinated && p.lacks(from) {
			p.states[from] = arriving
			return false
		}
	case protocol.Refused:
		changed = p.add(m.Coordinator)
	case protocol.Report:
		changed = p.add(m.Coordinator)
	}
	return p.add(from) || changed
}

func (p *presence) add(id member.ID) (changed bool) {
	changed = p.lacks(id)
	p.states[id] = present
	return changed
}

func (p *presence) lacks(id member.ID) bool {
	return p.states[id] == absent || p.states[id] == arriving
}

func (p *presence) endArrivals() {
	for id, state := range p.states { // any order: nothing is put out
		if state == arriving {
			p.states[id] = present
		}
	}
}
