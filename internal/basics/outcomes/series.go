package outcomes

import (
	"fmt"
	"math/rand/v2"
	"net/url"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/troupe-go/troupe/internal/basics/printable"
)

// timedPerAdvance is how many calls of one method are timed between two advances. Beyond that, a random sample is.
const timedPerAdvance = 2000

// A Series is the record of one route, method, step, task or workflow. It is safe for concurrent use.
type Series struct {
	Key
	started *atomic.Bool
	untimed atomic.Uint32 // calls for each one that is timed
	// successes are counted without the lock, on several cache lines.
	successes [8]struct {
		_ [56]byte
		atomic.Uint64
	}

	mu        sync.Mutex
	pending   Tally    // since the last flush
	total     Tally    // until then
	advanced  uint64   // the count at the last advance
	minutes   []period // only those with work, like the intervals
	intervals []period
	causes    [len(Names)]Cause // the latest of each outcome

	problemSince time.Time // zero while it has no problem
	problemOf    Outcome   // Succeeded while it has no problem
}

// A Cause describes one piece of work that went wrong.
type Cause struct {
	At      time.Time `json:"at"`
	Text    string    `json:"text"`
	QueryID string    `json:"queryId,omitempty"` // of its entity, run or task, escaped for ?id=
}

// Declared ends the text of a cause that is a constant of the program, and so quotes nothing of a request.
const Declared = " (declared)"

func newCause(id, text string) Cause {
	const maxID = 1 << 10 // a client can send a longer one, which names no entity
	if len(id) > maxID {
		id = ""
	}
	return Cause{time.Now(), printable.Text(text), url.QueryEscape(id)}
}

// latestCause returns the latest cause of any outcome. The caller holds the lock.
func (s *Series) latestCause() Cause {
	return slices.MaxFunc(s.causes[:], func(a, b Cause) int { return a.At.Compare(b.At) })
}

// Active reports whether s, which may be nil, records anything.
func (s *Series) Active() bool { return s != nil && s.started.Load() }

// Add counts and times one piece of work. id names its entity, and limit is its timeout or 0.
func (s *Series) Add(o Outcome, id string, cause error, took, limit time.Duration) {
	if s.Active() {
		s.Time(1, id, took, limit)
		s.Count(o, id, cause)
	}
}

// Count counts an outcome.
func (s *Series) Count(o Outcome, id string, cause error) {
	if o == Succeeded {
		s.successes[rand.Uint32()%uint32(len(s.successes))].Add(1)
		return
	}
	var latest Cause
	if o != Rejected {
		latest = newCause(id, fmt.Sprint(cause)) // unlike Error, this survives a nil pointer
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	switch o {
	case Failed:
		s.pending.Final++
	case failedFirst:
		o = Failed
	case failedAgain:
		o = Failed
		s.pending.Repeats++
	default:
	}
	s.pending.Outcomes[o]++
	s.causes[o] = latest
}

// GiveUp records that the failure of an attempt, which is counted already, has reached its caller.
func (s *Series) GiveUp() {
	if s.Active() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.pending.Final++
	}
}

// Sample returns how many calls the next one stands for, or 0 if it need not be timed.
func (s *Series) Sample() (weight uint32) {
	weight = s.untimed.Load() + 1
	if rand.Uint32()%weight != 0 {
		return 0
	}
	return weight
}

// Time records a duration with the weight from [Series.Sample].
func (s *Series) Time(weight uint32, id string, took, limit time.Duration) {
	seconds := max(took, 0).Seconds()
	bucket, _ := slices.BinarySearch(Bounds[:], seconds)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.pending.Durations[bucket] += uint64(weight)
	s.pending.Seconds += seconds * float64(weight)
	if limit > 0 && took > limit-limit/5 {
		s.pending.Late += uint64(weight)
		s.causes[TimedOut] = newCause(id, fmt.Sprintf("it took %v, and its limit is %v", took.Round(time.Millisecond), limit.Round(time.Millisecond)))
	}
}

// Total returns the tally since the start.
func (s *Series) Total() Tally {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.flush(time.Now())
	return s.total
}

// flush moves the pending counts into the history. The caller holds the lock.
func (s *Series) flush(now time.Time) {
	for i := range s.successes {
		s.pending.Outcomes[Succeeded] += s.successes[i].Swap(0)
	}
	if s.pending == (Tally{}) {
		return
	}
	s.total.Add(&s.pending)
	s.minutes = addTo(s.minutes, now.Truncate(time.Minute), &s.pending, historyMinutes)
	s.intervals = addTo(s.intervals, now.Truncate(interval), &s.pending, maxIntervals)
	s.pending = Tally{}
}

// advance flushes the series, and adapts its sampling to its rate.
func (s *Series) advance(now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.flush(now)
	s.untimed.Store(uint32((s.total.Count() - s.advanced) / timedPerAdvance))
	s.advanced = s.total.Count()
}
