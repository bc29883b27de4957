package replicator

import (
	"math"

	"github.com/troupe-go/troupe/internal/cluster/lattice"
)

// sweepBytes bounds the entries of a group that one round examines.
const sweepBytes = 512 << 10

// A sweeper expires keys and marks, and prunes removed nodes.
type sweeper struct {
	peers   *peers
	data    *data
	writer  *lattice.Writer
	editing map[string]bool // keys between Begin and End, whose own counts must not change
}

func (s *sweeper) step() {
	stable := s.peers.stable()
	if stable {
		s.peers.horizon = s.peers.now.UnixMilli()
	}
	prunes := stable && s.peers.pruner == s.peers.self.ID
	for _, g := range s.data.groups {
		var due []*Entry
		room := sweepBytes
		if g.each(g.cursor, math.MaxUint64, func(e *Entry) bool {
			if room <= 0 && e.hash > g.cursor {
				g.cursor = e.hash
				return false
			}
			if room -= int(e.Size); prunes || len(e.marks) > 0 || s.data.expired(e) {
				due = append(due, e)
			}
			return true
		}) {
			g.cursor = 0
		}
		for _, e := range due {
			// The stored copy of a durable key could outlive the marks and be counted again.
			if err := s.visit(e, prunes && !e.Durable && !s.editing[e.Key]); err != nil {
				s.data.out.drop(DropInvalid, e.Key, err)
			}
		}
	}
}

func (s *sweeper) visit(old *Entry, prunes bool) (err error) {
	defer recoverTo(&err)
	if s.data.expired(old) {
		s.data.remove(old)
		return nil
	}
	e, ps := *old, s.peers
	e.marks = ps.review(e.marks).merge(nil, ps.horizon)
	if prunes {
		for _, r := range lattice.Remnants(e.State, ps.removed) {
			if m, announced := e.marks[r]; !announced {
				e.marks = e.marks.with(r, mark{owner: ps.self.ID})
			} else if !m.pruned() && ps.allSaw(m) {
				e = e.prune(r, s.writer, ps.now.Add(Retention).UnixMilli())
			}
		}
	}
	if !e.marks.equal(old.marks) {
		changed := new(e)
		s.data.seal(old, changed)
		s.data.replace(old, changed)
	}
	return nil
}
