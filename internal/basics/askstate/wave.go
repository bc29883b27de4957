package askstate

import "sync/atomic"

// A Wave counts the callers that one batch of replies has woken, until each of them has run. Most will
// ask again at once, so their node holds its next requests back until then, and writes them together.
type Wave struct {
	left  atomic.Int32
	ended interface{ Release() }
}

// Begin starts a wave that has only its starter, who must call Leave after the last reply.
func (w *Wave) Begin(ended interface{ Release() }) {
	w.ended = ended
	w.left.Store(1)
}

// Leave removes one member. The last one ends the wave.
func (w *Wave) Leave() {
	if w.left.Add(-1) == 0 {
		w.ended.Release()
	}
}

// A Sleeper is the state of a goroutine that blocks until its ask ends. The zero value is awake.
type Sleeper struct{ wave atomic.Pointer[Wave] }

// asleep is used only for its address.
var asleep Wave

// Sleep precedes the wait.
func (s *Sleeper) Sleep() { s.wave.Store(&asleep) }

// Wake follows the wait, and leaves the wave that the goroutine has been added to meanwhile.
func (s *Sleeper) Wake() {
	if w := s.wave.Swap(nil); w != &asleep {
		w.Leave()
	}
}

// Add makes the caller of an ask a member, if it is blocked in that ask. The ask must end right afterwards.
func (w *Wave) Add(ask Tracker) {
	caller, canSleep := ask.To.(interface{ Sleeping(ask uint64) *Sleeper })
	if !canSleep {
		return
	}
	s := caller.Sleeping(ask.Ask)
	if s == nil {
		return
	}
	w.left.Add(1)
	isMember := s.wave.CompareAndSwap(&asleep, w)
	// Another reply may have ended the ask meanwhile. Its caller could then be blocked in the next ask, which
	// this wave would hold back for ever.
	if isMember && caller.Sleeping(ask.Ask) == nil {
		isMember = !s.wave.CompareAndSwap(w, &asleep)
	}
	if !isMember {
		w.left.Add(-1)
	}
}
