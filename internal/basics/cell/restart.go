package cell

import (
	"math"
	"time"

	"github.com/troupe-go/troupe/internal/basics/timing"
)

// A RestartPolicy decides whether a failed actor starts again. The zero value never restarts it.
type RestartPolicy struct {
	Limit    int           // of restarts within the window; a negative value means no limit
	Within   time.Duration // the length of that window
	Min, Max time.Duration // the delay doubles from Min to Max with each restart in the window
}

// remembered bounds the history of an actor that restarts without a limit. Its delay has reached the
// maximum long before that.
const remembered = 64

// Decide reports whether an actor that has failed at now restarts, and after which delay. past has the
// times of its earlier restarts, oldest first, and kept is the part of them that still counts. jitter is
// a random number in [0, 1). It lengthens the delay by up to a fifth, so that actors which have failed
// together do not restart together.
func (p RestartPolicy) Decide(past []time.Time, now time.Time, jitter float64) (delay time.Duration, kept []time.Time, ok bool) {
	for len(past) > 0 && (now.Sub(past[0]) > p.Within || p.Limit < 0 && len(past) >= remembered) {
		past = past[1:]
	}
	if p.Limit >= 0 && len(past) >= p.Limit {
		return 0, past, false
	}
	delay = timing.Backoff(len(past), p.Min, p.Max)
	extra := float64(delay) / 5 * jitter
	return time.Duration(math.Min(float64(delay)+extra, math.MaxInt64/2)), past, true
}
