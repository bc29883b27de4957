package shard

import (
	"fmt"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/cluster/window"
)

// When the last hosts leave together, their shards stop without a new home, and messages for them
// are stranded. A leave must not wait for those, nor must an entity that has asked one.

// strandEvery is the interval of the check. A message gets one interval, the time for which its
// owner still works on its backlog.
const strandEvery = drainGrace

// stranding is a slot's progress in finding stranded messages, by their numbers.
type stranding struct {
	found      bool   // the shard had no staying owner at the last check
	seen, upto uint64 // sent before the last check; before the one before
}

func (r *router[M]) strand(now time.Time) {
	last, view := r.control.Last(now), r.control.View()
	for s := range r.allSlots() {
		s.strand(last, view)
	}
}

// strand fails the stranded asks. Tells are kept, because a node without the role may take them.
func (s *slot[M]) strand(last bool, view *troupe.View) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !last || s.host != nil || s.target != nil && stays(view, s.target.home) {
		s.stranding = stranding{}
		return
	}
	before := s.stranding
	_, sent, _ := s.out.Span()
	if s.stranding = (stranding{true, sent, before.seen}); !before.found {
		return
	}
	const why = "all hosts are leaving: %w"
	s.out.Release(func(k *window.Kept[unacked[M]]) bool {
		fails := s.strandedLocked(k) && k.Item.pending() != nil && !s.endedLocked(k)
		if fails {
			s.releaseLocked(k, DropUnconfirmed, fmt.Errorf(why, ErrUnconfirmed))
		}
		return fails
	})
	for _, q := range []*queue[M]{&s.backlog, &s.buffer} {
		for _, p := range q.takeOut(func(p *message[M]) bool { return p.receipt == nil && !actor.Track(p.m).IsZero() }) {
			s.r.refund(p)
			s.r.drop(p, DropHomeless, fmt.Errorf(why, ErrHomeless))
		}
	}
}

// strandedLocked reports whether no owner will handle a kept message.
func (s *slot[M]) strandedLocked(k *window.Kept[unacked[M]]) bool {
	return k.Number <= s.stranding.upto && !k.Handled && !k.Item.tracker().Started()
}

// stays reports whether a node is a member that has not begun to leave.
func stays(view *troupe.View, id troupe.ID) bool {
	if view == nil {
		return false
	}
	m, ok := view.Member(id)
	return ok && m.Status != troupe.Leaving && m.Status != troupe.Exiting && m.Status != troupe.Down
}
