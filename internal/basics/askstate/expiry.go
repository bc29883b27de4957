package askstate

import "time"

// An Expiry is the timer behind the timeouts of one promise. Successive asks share it: it is not
// stopped at a reply, and when it fires it is set again for the ask that then waits, if any. The
// promise's lock guards it.
type Expiry struct {
	timer *time.Timer
	at    time.Time // when the timer fires; zero if it is not set
	Ask   uint64    // the last ask that had a timeout
}

// maxExpiry bounds how long a timer keeps an unused promise alive.
const maxExpiry = 10 * time.Second

// After returns the time d from now. While the timer is set, it reads only the monotonic clock,
// which takes half as long as time.Now.
func (e *Expiry) After(d time.Duration) time.Time {
	if e.at.IsZero() || d > time.Hour { // the sum below must not overflow
		return time.Now().Add(d)
	}
	return e.at.Add(time.Since(e.at) + d)
}

// Covers reports whether the timer fires by the deadline.
func (e *Expiry) Covers(deadline time.Time) bool { return !e.at.IsZero() && !deadline.Before(e.at) }

// Set has the timer call fire by the deadline. fire is the same each time, and must call Fired.
func (e *Expiry) Set(deadline time.Time, fire func()) {
	now := time.Now()
	wait := min(deadline.Sub(now), maxExpiry)
	if e.at = now.Add(wait); e.timer == nil {
		e.timer = time.AfterFunc(max(wait, 1), fire)
	} else {
		e.timer.Reset(max(wait, 1))
	}
}

// Fired records that the timer is no longer set.
func (e *Expiry) Fired() { e.at = time.Time{} }

// Stop ends the use of the timer.
func (e *Expiry) Stop() {
	if e.timer != nil {
		e.timer.Stop()
	}
}
