package work

import (
	"sync"
	"sync/atomic"
)

// Work that has ended with its process several times in a row may be the cause, or may only have run
// beside it.
const (
	suspectFrom = 4 // lost runs, from which only a few such run at once
	aloneFrom   = 7 // and only one

	maxWaiting = 1024 // the others are found again by their markers
)

// suspects separates work that crashes its process from the rest, before that reaches [MaxLost].
// A node begins with one suspect at a time, and allows one more for each that survives.
type suspects struct {
	anyActive atomic.Bool // written under mu

	mu        sync.Mutex
	active    map[suspect]int // to its lost runs
	survivors int
	waiting   map[suspect]struct{}
}

type suspect struct {
	runner *Runner
	id     string
}

type suspectsKey struct{}

func suspectsOf(n Node) *suspects {
	return n.Component(suspectsKey{}, func() any {
		return &suspects{active: map[suspect]int{}, waiting: map[suspect]struct{}{}}
	}).(*suspects)
}

func (s *suspects) admit(one suspect, lost int) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, admitted := s.active[one]; admitted {
		return true
	}
	worst := lost
	for _, other := range s.active {
		worst = max(worst, other)
	}
	if len(s.active) > 0 && (worst >= aloneFrom || len(s.active) > s.survivors) {
		if len(s.waiting) < maxWaiting {
			s.waiting[one] = struct{}{}
		}
		return false
	}
	s.active[one] = lost
	s.anyActive.Store(true)
	delete(s.waiting, one)
	return true
}

// release ends a suspect's turn, if it has one, and returns those that should try again.
func (s *suspects) release(one suspect) (next []suspect) {
	if !s.anyActive.Load() {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, admitted := s.active[one]; !admitted {
		return nil
	}
	delete(s.active, one)
	s.anyActive.Store(len(s.active) > 0)
	s.survivors++
	for other := range s.waiting {
		next = append(next, other)
		delete(s.waiting, other)
		if len(next) == 2 { // its own place, and the added one
			break
		}
	}
	return next
}
