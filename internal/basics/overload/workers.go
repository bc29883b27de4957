package overload

import (
	"cmp"
	"time"
)

// The limits of [Workers].
const (
	// MinWorkers and MaxWorkers bound the number of a type's inboxes that a node handles at a time.
	MinWorkers = 256
	MaxWorkers = 1 << 13
	// TickEvery is the interval of [Workers.Tick].
	TickEvery = 250 * time.Millisecond

	quickRound = 100 * time.Millisecond
	maxBacklog = 5 * time.Second
)

// Workers limits the inboxes that are handled at a time. Thousands of messages that fall due together would otherwise
// all begin at once, queue for the store or for the application's own connections, and time out there. Messages that only
// wait, such as for an outside service, soon get all the workers that they need. The zero value allows MinWorkers.
//
// A round is one worker's turn at one inbox. In both methods, wanted means that inboxes wait for a worker while no
// stored message waits for the store.
type Workers struct {
	added    int
	ended    int           // rounds since the last tick
	quickest time.Duration // of those
	best     time.Duration // of all rounds before the last tick
}

// Limit returns the number of workers.
func (w *Workers) Limit() int { return min(MinWorkers+w.added, MaxWorkers) }

// Ended takes the duration of a round. Each quick one adds a worker.
func (w *Workers) Ended(took time.Duration, wanted bool) {
	w.ended++
	w.quickest = min(cmp.Or(w.quickest, took), took)
	if wanted && took < quickRound {
		w.added++
	}
}

// Tick doubles the workers, unless their methods already queue for something.
func (w *Workers) Tick(wanted bool) {
	queueing := false
	if w.ended > 0 {
		w.best = min(cmp.Or(w.best, w.quickest), w.quickest)
		backlog := TickEvery * time.Duration(w.Limit()/w.ended) // what the rounds in progress need at this pace
		queueing = w.quickest > 2*w.best && backlog > maxBacklog
	}
	if wanted && !queueing {
		w.added += w.Limit()
	}
	w.ended, w.quickest = 0, 0
}
