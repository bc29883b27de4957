package replicator

import (
	"math"
	"slices"
	"time"
)

// maxListed is the number of entries up to which a span lists digests instead of being divided.
const maxListed = 32

// A puller performs anti-entropy: it fetches the entries in which one peer at a time differs. It
// has one request in flight, so a transfer goes no faster than this node can merge.
type puller struct {
	peers *peers
	data  *data
	turn  int
	id    uint64

	from         *peer  // nil between pulls
	ours, theirs uint64 // the epochs at the start
	group        int
	todo         []span // a stack, so that its size is bounded by the depth of the tree
	deadline     time.Time
}

// step gives up on an unresponsive peer and starts the next pull. Peers that are not synchronized
// in the current epochs are due at once, the others when routine is set.
func (u *puller) step(routine bool) {
	ps := u.peers
	if p := u.from; p != nil {
		if ps.now.After(u.deadline) {
			p.silent = true
		}
		if p.responsive() && ps.byID[p.ID] == p {
			return
		}
		u.from = nil
	}
	for range ps.list {
		u.turn++
		p := ps.list[u.turn%len(ps.list)]
		if p.responsive() && (p.pulled < p.epoch || !p.departing() && (routine || p.synced < ps.epoch)) {
			u.from, u.ours, u.theirs, u.group, u.todo = p, ps.epoch, p.epoch, -1, nil
			u.request()
			return
		}
	}
}

func (u *puller) request() {
	if len(u.todo) == 0 {
		if u.group++; u.group == len(u.data.groups) {
			u.finish()
			return
		}
		u.todo = []span{{hi: math.MaxUint64}}
	}
	g := u.data.groups[u.group]
	rest := max(0, len(u.todo)-max(1, u.peers.budget()/2048))
	u.id++
	m := message{kind: kindPull, id: u.id, name: g.name}
	for _, s := range u.todo[rest:] {
		sum, count := g.summarize(s.lo, s.hi)
		s = span{lo: s.lo, hi: s.hi, sum: sum, listed: count <= maxListed || s.lo == s.hi}
		if s.listed {
			g.each(s.lo, s.hi, func(e *Entry) bool { s.digests = append(s.digests, e.digest); return true })
		}
		m.spans = append(m.spans, s)
	}
	u.todo, u.deadline = u.todo[:rest], u.peers.now.Add(replyTimeout)
	u.peers.send(u.from.ID, m)
}

func (u *puller) finish() {
	p := u.from
	u.from, p.synced = nil, u.ours
	if p.pulled < u.theirs {
		p.pulled = u.theirs
		u.peers.send(p.ID, message{kind: kindRecords})
	}
	u.step(false)
}

// replied continues after the records of m have been merged.
func (u *puller) replied(from *peer, m message) {
	if from != u.from || m.id != u.id {
		return
	}
	for _, s := range m.spans {
		if sum, _ := u.data.groups[u.group].summarize(s.lo, s.hi); sum != s.sum {
			u.todo = append(u.todo, s)
		}
	}
	u.request()
}

// answerPull returns the entries that the puller lacks, and the spans that it must ask about again.
func answerPull(d *data, m message) message {
	reply := message{kind: kindRecords, id: m.id}
	g := d.group(m.name)
	if g == nil {
		return reply
	}
	later := func(lo, hi uint64) {
		if sum, count := g.summarize(lo, hi); count > 0 {
			reply.spans = append(reply.spans, span{lo: lo, hi: hi, sum: sum})
		}
	}
	room := d.peers.budget()
	var expired []*Entry
	for _, s := range m.spans {
		if sum, _ := g.summarize(s.lo, s.hi); sum == s.sum {
			continue
		}
		if !s.listed {
			lo, w := s.lo, width(s.lo, s.hi)
			for ; s.hi-lo >= w; lo += w {
				later(lo, lo+w-1)
			}
			later(lo, s.hi)
			continue
		}
		g.each(s.lo, s.hi, func(e *Entry) bool {
			switch {
			case slices.Contains(s.digests, e.digest):
			case room <= 0 && (e.hash > s.lo || len(m.spans) > 1):
				later(e.hash, s.hi)
				return false
			case d.expired(e):
				expired, room = append(expired, e), room-int(e.Size)
			case d.peers.fits(e):
				reply.records, room = append(reply.records, e.record()), room-int(e.Size)
			}
			return true
		})
	}
	for _, e := range expired {
		d.find(e) // removes it, so that it does not cause another difference
	}
	return reply
}
