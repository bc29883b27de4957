// Package grid aligns periodic work, so that independent timers of one node fire together.
package grid

import "time"

// Next returns the first time after t that is a whole number of periods from origin. It is at most
// one period later, and exactly one if origin is zero.
func Next(t, origin time.Time, period time.Duration) time.Time {
	if origin.IsZero() {
		return t.Add(period)
	}
	past := (t.Sub(origin)%period + period) % period
	return t.Add(period - past)
}
