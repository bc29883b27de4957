package overload

import (
	"math"
	"time"
)

const (
	// LateAfter is how long the store may keep the work of a begun run waiting before that run is late.
	LateAfter = 500 * time.Millisecond
	// Patience is the time limit beyond which a caller repeats a refused start. It is the default limit of a gateway.
	Patience = 10 * time.Second

	// Runs count as late for at least lateFor after each report. A further lateFor without one ends the series of reports.
	lateFor = 800 * time.Millisecond
	// Pacing begins once a series has minLate reports, and has lasted for behindFor.
	minLate   = 4
	behindFor = 1500 * time.Millisecond
	// Pacing ends when no start has been refused for paceFor. Patient callers repeat their starts sooner than that.
	paceFor = 6 * time.Second

	minCommitting = 128 // see SlotsAwaitStore

	averageOver = 5.0  // seconds, for the moving averages
	replaced    = 0.5  // the runs that may start for each one that finishes, while runs are late
	slowDown    = 0.2  // the fraction by which the rate falls each second meanwhile
	lightShare  = 0.05 // of a node's requests to the store; see isLight
	speedUp     = 0.02 // the fraction by which it rises each second, for each second since runs were late
)

// Starts paces the new runs of one workflow. A start is cheap, but commits the store to all the later work of its run,
// so the evidence of overload is that begun runs are late. The zero value admits everything.
type Starts struct {
	late             int // reports in the current series
	lateFrom, lateTo time.Time

	rate      float64    // starts a second: those allowed while pacing, and otherwise a moving average
	finishing float64    // runs a second; a moving average
	credit    [2]float64 // the starts that may begin now, of impatient and of patient callers
	updated   time.Time

	newWork, allWork float64 // moving sums: of starts and the events of new runs, and of the node's requests to the store

	since, lastRefused time.Time // of the current pacing
}

// Late records that the store keeps a run waiting.
func (s *Starts) Late(now time.Time) { s.LateBatch(now, 0) }

// LateBatch is Late for a batch that has just ended. The slower the store, the fewer batches report it. So a report covers
// the time that its batch has taken, and lasts until an equally slow one can end.
func (s *Starts) LateBatch(now time.Time, took time.Duration) {
	s.advance(now)
	if now.Sub(s.lateTo) > lateFor+took {
		s.late, s.lateFrom = 0, now
	}
	s.late++
	if until := now.Add(max(lateFor, min(took, paceFor))); until.After(s.lateTo) {
		s.lateTo = until
	}
}

// Finished records the end of a run.
func (s *Starts) Finished(now time.Time) {
	s.advance(now)
	s.finishing += 1 / averageOver
}

// Stored records an event of a run that has begun at some time. The run is new if it is at most a few seconds older than
// the current delays.
func (s *Starts) Stored(now, begun time.Time) {
	s.advance(now)
	delayedFrom := now
	if now.Sub(s.lateTo) <= lateFor {
		delayedFrom = s.lateFrom
	}
	if delayedFrom.Sub(begun).Seconds() < averageOver {
		s.newWork++
	}
}

// NodeWorked records the loads and writes that all types of the node have made since its last call.
func (s *Starts) NodeWorked(now time.Time, requests int64) {
	passed := now.Sub(s.updated).Seconds()
	s.advance(now)
	s.allWork += float64(requests) * averageOver / max(passed, averageOver)
}

// isLight reports whether starts and new runs are so small a part of the node's work that refusals would relieve nothing.
// That is so when many old runs wake together, or when another type keeps the store busy.
func (s *Starts) isLight() bool { return s.newWork < lightShare*s.allWork }

// PacedSince returns when the current pacing began, or the zero time.
func (s *Starts) PacedSince(now time.Time) time.Time {
	if now.Sub(s.lastRefused) >= paceFor {
		return time.Time{}
	}
	return s.since
}

// Admit decides on a start that has arrived with a time limit. One that arrived before the runs were behind is always
// admitted, so a burst is never refused for the delays that it causes itself.
func (s *Starts) Admit(now, arrived time.Time, limit time.Duration) (admitted bool) {
	s.advance(now)
	s.newWork++
	if s.PacedSince(now).IsZero() {
		behind := now.Before(s.lateTo) && s.late >= minLate && arrived.Sub(s.lateFrom) >= behindFor
		if !behind {
			s.rate += 1 / averageOver
			return true
		}
		s.since, s.credit = arrived, [2]float64{}
	}
	credit := &s.credit[0]
	if limit > Patience {
		credit = &s.credit[1]
	}
	switch {
	case arrived.Before(s.since), s.isLight():
	case *credit >= 1:
		*credit--
	default:
		s.lastRefused = now
		return false
	}
	return true
}

// advance updates the rate and the credit. While runs are late, fewer start than finish, so their backlog shrinks.
func (s *Starts) advance(now time.Time) {
	passed, calm := now.Sub(s.updated).Seconds(), now.Sub(s.lateTo).Seconds()
	s.updated = now
	decay := math.Exp(-passed / averageOver)
	s.finishing, s.newWork, s.allWork = s.finishing*decay, s.newWork*decay, s.allWork*decay
	switch {
	case s.PacedSince(now).IsZero():
		s.rate *= decay
	case calm < 0:
		least := s.finishing * replaced
		s.rate = max(least, s.rate*math.Exp(-passed*slowDown))
		s.earn(passed * least)
	default:
		s.rate += passed * (s.rate + 2) * speedUp * (calm + 1)
		s.earn(passed * s.rate)
	}
}

// earn gives each kind of caller half of some credit, and what the other has no room for. So neither an import nor a
// crowd of users can take all starts.
func (s *Starts) earn(n float64) {
	most := 1 + s.rate/4
	impatient, patient := s.credit[0]+n/2, s.credit[1]+n/2
	s.credit[0] = min(most, impatient+max(0, patient-most))
	s.credit[1] = min(most, patient+max(0, impatient-most))
}

// SlotsAwaitStore reports whether the runs that are queued for a workflow's slots are late, because the executions in those
// slots mostly wait for their commits. With few slots, or with slow steps, it is the application that limits its runs.
func SlotsAwaitStore(slots, committing, queued int) bool {
	return queued >= slots && committing >= max(slots/2, minCommitting)
}
