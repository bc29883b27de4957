package inbox

import (
	"maps"
	"sync"
	"sync/atomic"
	"time"

	troupe "github.com/troupe-go/troupe"
)

// knowsHolds is a question for [peers] that every node with [Hold] answers. No type has its name.
var knowsHolds = method{Name: "hold"}

// An upgrade finds out whether all members have answered knowsHolds.
type upgrade struct {
	complete atomic.Pointer[troupe.View] // the latest in which they have

	mu       sync.Mutex
	answered map[troupe.ID]bool
	asked    time.Time
}

// AllKnowHolds reports whether every member is known to expect that a [Taker] may have begun a message's
// work. It asks the others, and does not wait.
func (s *Service) AllKnowHolds() bool {
	if s.link.node == nil {
		return true
	}
	view := s.link.node.View()
	if s.upgrade.complete.Load() == view {
		return true
	}
	all, ask := s.upgrade.check(view, time.Now())
	for _, id := range ask {
		s.link.send(id, frame{Question: &knowsHolds})
	}
	return all
}

func (u *upgrade) check(view *troupe.View, now time.Time) (all bool, ask []troupe.ID) {
	u.mu.Lock()
	defer u.mu.Unlock()
	maps.DeleteFunc(u.answered, func(id troupe.ID, _ bool) bool {
		_, member := view.Member(id)
		return !member
	})
	for _, m := range view.Members {
		if m.ID != view.Self && m.Status != troupe.Down && !u.answered[m.ID] {
			ask = append(ask, m.ID)
		}
	}
	switch {
	case len(ask) == 0:
		u.complete.Store(view)
		return true, nil
	case now.Sub(u.asked) < answerWithin:
		return false, nil
	}
	u.asked = now
	return false, ask
}

func (u *upgrade) answer(from troupe.ID) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.answered == nil {
		u.answered = map[troupe.ID]bool{}
	}
	u.answered[from] = true
}
