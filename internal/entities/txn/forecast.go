package txn

import (
	"sync"
	"time"
)

// Each irregular execution adds missPenalty to a forecast's penalty, and each regular one takes 1
// off. Guesses therefore go on while fewer than about one in missPenalty would be wrong.
const (
	missPenalty  = 16
	guessBelow   = 16 * missPenalty // so that a few wrong guesses which come together by chance do not end the guessing
	maxPenalty   = 32 * missPenalty
	stallPenalty = guessBelow + 1024 // see course.stalled
)

// unchainFindFor is how long a method's Find stays out of chains after it has aborted one.
const unchainFindFor = time.Second

// inTurnAfterCollision is how many transactions of a method make their calls one at a time, after one was repeated for that.
const inTurnAfterCollision = 8

// A forecast guesses which call of a transaction's method is its last, from its earlier executions on this node. That
// call's entity then need not wait a round trip for the hand-over. A wrong guess repeats the execution and those behind it.
type forecast struct {
	mu         sync.Mutex
	calls      int  // of the last execution that could have been handed over
	repeated   bool // the one before it had as many
	penalty    int
	outdatedAt time.Time // see course.outdated
	inTurn     int       // what is left of inTurnAfterCollision
}

// lastCall counts from 1, and returns 0 for no guess.
func (f *forecast) lastCall() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.repeated || f.penalty >= guessBelow {
		return 0
	}
	return f.calls
}

// findHolds reports whether what the method reads with Find is expected to pass the check of its commit.
func (f *forecast) findHolds() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return time.Since(f.outdatedAt) > unchainFindFor
}

// admitOverlap reports whether the calls of the method's next transaction may overlap.
func (f *forecast) admitOverlap() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	admitted := f.inTurn == 0
	f.inTurn = max(f.inTurn-1, 0)
	return admitted
}

// A course is what a forecast learns from one execution.
type course struct {
	calls    int  // that have succeeded
	fit      bool // for a hand-over, soon after the last of them
	sealed   bool
	stalled  bool // it was sealed, and has then kept its chain waiting
	undone   bool // it was aborted because of an earlier execution in its chain
	outdated bool // it has used Find, and its commit was aborted as outdated
	collided bool // its concurrent calls have depended on each other
}

func (c course) misguessed() bool { return c.sealed && !c.fit }

func (f *forecast) learn(c course) {
	f.mu.Lock()
	defer f.mu.Unlock()
	reachedGuess := f.calls > 0 && c.calls >= f.calls // an execution that ends earlier does no harm
	switch {
	case c.stalled:
		f.penalty = stallPenalty
	case c.undone: // its repeats would make the wrong guesses seem rarer than they are
	case c.fit && c.calls == f.calls:
		f.penalty = max(f.penalty-1, 0)
	case (c.misguessed() || reachedGuess) && f.penalty < maxPenalty:
		f.penalty += missPenalty
	}
	if c.fit {
		f.calls, f.repeated = c.calls, c.calls == f.calls
	}
	if c.collided {
		f.inTurn = inTurnAfterCollision
	}
	if c.outdated {
		f.outdatedAt = time.Now()
	}
}
