// Package timing computes deadlines and retry delays. It reads no clock, so pure cores can use it;
// package wake does the waiting. The zero time means that there is no deadline.
package timing

import "time"

// Due reports whether a deadline is set and has been reached.
func Due(deadline, now time.Time) bool { return !deadline.IsZero() && !now.Before(deadline) }

// Earliest returns the first of the deadlines that are set, or the zero time.
func Earliest(deadlines ...time.Time) (first time.Time) {
	for _, t := range deadlines {
		if first.IsZero() || !t.IsZero() && t.Before(first) {
			first = t
		}
	}
	return first
}

// Later returns the later of two times.
func Later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}

// Double returns the retry delay that follows previous: twice as long, but at most limit.
func Double(previous, limit time.Duration) time.Duration { return Backoff(1, previous, limit) }

// Backoff returns first, doubled for each earlier failure, but at most limit. It does not overflow.
func Backoff(earlierFailures int, first, limit time.Duration) time.Duration {
	n := max(earlierFailures, 0)
	if first > limit>>n {
		return limit
	}
	return first << n
}

// NextOnGrid returns the first time after t that is a whole number of periods from origin. It is at most
// one period later, and exactly one if origin is zero. Timers that share an origin therefore fire together.
func NextOnGrid(t, origin time.Time, period time.Duration) time.Time {
	if origin.IsZero() {
		return t.Add(period)
	}
	past := (t.Sub(origin)%period + period) % period
	return t.Add(period - past)
}
