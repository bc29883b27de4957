package outcomes

import (
	"time"

	"github.com/troupe-go/troupe/internal/basics/sorting"
)

// An Outcome is how one piece of work has ended.
type Outcome uint8

// The outcomes.
const (
	Succeeded Outcome = iota
	Rejected          // an answer that the application has declared, such as a declined card
	Refused           // bad credentials, a malformed request or an undeclared error; only their share shows whose fault they are
	Failed            // the failure has reached a caller
	TimedOut          // a call has got no answer in time, or was shed by overload control

	failedFirst // counted as Failed, but not in Tally.Final
	failedAgain // counted as Failed and in Tally.Repeats
)

// OfAttempt returns the outcome to record for an attempt that Troupe may retry, counted from 1. The failure of a retry
// does not count towards a problem, or one bad item would outweigh much good work.
// Pending retries have their own entries in /why.
func (o Outcome) OfAttempt(number int) Outcome {
	if number > 1 && (o == Failed || o == Refused) {
		return failedAgain
	}
	if o == Failed {
		return failedFirst
	}
	return o
}

// Names has the label of each outcome.
var Names = [...]string{"succeeded", "rejected", "refused", "failed", "timed_out"}

// Bounds are the upper limits of the buckets of durations, in seconds. Nodes exchange counts for them.
var Bounds = [...]float64{.0001, .00025, .001, .0025, .005, .01, .025, .05, .1, .25, .5, 1, 2.5, 5, 10, 30, 60, 150, 300, 900, 3600, 21600, 86400, 604800}

// A Tally sums up the work of some period.
type Tally struct {
	Outcomes  [len(Names)]uint64      `json:"outcomes,omitzero"`
	Durations [len(Bounds) + 1]uint64 `json:"durations,omitzero"` // the last counts those above all Bounds
	Seconds   float64                 `json:"seconds,omitzero"`   // the sum of the durations
	Late      uint64                  `json:"late,omitzero"`      // work that has used most of its time limit
	Repeats   uint64                  `json:"repeats,omitzero"`   // failures of retries
	Final     uint64                  `json:"final,omitzero"`     // failures that have reached a caller
}

// Add adds another tally to t.
func (t *Tally) Add(other *Tally) {
	addEach(t.Outcomes[:], other.Outcomes[:])
	addEach(t.Durations[:], other.Durations[:])
	t.Seconds += other.Seconds
	t.Late += other.Late
	t.Repeats += other.Repeats
	t.Final += other.Final
}

// Count returns the number of all outcomes.
func (t *Tally) Count() uint64 { return sum(t.Outcomes[:]) }

// Timed returns the number of durations.
func (t *Tally) Timed() uint64 { return sum(t.Durations[:]) }

func (t *Tally) errors() uint64 { return sum(t.Outcomes[Refused:]) }

func sum(counts []uint64) (total uint64) {
	for _, n := range counts {
		total += n
	}
	return total
}

func addEach[N uint64 | float32](to, from []N) {
	for i, n := range from {
		to[i] += n
	}
}

// A period is the tally of the time from its start.
type period struct {
	Start time.Time
	Tally
}

// addTo adds a tally to the last period, or to a new one, and keeps at most limit periods.
func addTo(periods []period, start time.Time, t *Tally, limit int) []period {
	if len(periods) == 0 || !periods[len(periods)-1].Start.Equal(start) {
		periods = append(periods[max(0, len(periods)+1-limit):], period{Start: start})
	}
	periods[len(periods)-1].Add(t)
	return periods
}

// merged adds up the periods that have the same start, and returns the last ones.
func merged(all []period, limit int) (sums []period) {
	sorting.Stable(all, func(a, b period) int { return a.Start.Compare(b.Start) })
	for _, p := range all {
		sums = addTo(sums, p.Start, &p.Tally, limit)
	}
	return sums
}
