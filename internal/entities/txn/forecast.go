package txn

import "sync"

const maxStreak = 4096

// A forecast guesses which call of a transaction's method is its last, from its earlier executions on this node. That
// call's entity then need not wait a round trip for the hand-over. A wrong guess repeats the execution and those behind
// it, so each one quadruples the evidence that the next needs.
type forecast struct {
	mu     sync.Mutex
	calls  int
	streak int // executions in a row that could have been handed over just after that many calls
	needed int
}

// lastCall counts from 1, and returns 0 for no guess.
func (f *forecast) lastCall() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.streak <= f.needed {
		return 0
	}
	return f.calls
}

// A course is what a forecast learns from one execution.
type course struct {
	calls  int  // that have succeeded
	fit    bool // for a hand-over, soon after the last of them
	sealed bool
}

func (f *forecast) learn(c course) {
	f.mu.Lock()
	defer f.mu.Unlock()
	switch {
	case c.sealed && !c.fit:
		f.streak, f.needed = 0, min(4*max(f.needed, 1), maxStreak)
	case c.fit && c.calls == f.calls:
		f.streak++
	case c.fit || c.calls >= f.calls: // a failure before the last call does no harm
		f.calls, f.streak = c.calls, 0
	}
}
