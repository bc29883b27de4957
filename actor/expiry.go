package actor

import "time"

// An expiry is the timer behind the timeouts of one promise. Successive asks share it: it is not
// stopped at a reply, and when it fires it is set again for the ask that then waits, if any. The
// promise's lock guards it.
type expiry struct {
	timer *time.Timer
	at    time.Time // when the timer fires; zero if it is not set
	ask   uint64    // the last ask that had a timeout
}

// maxExpiry bounds how long a timer keeps an unused promise alive.
const maxExpiry = 10 * time.Second

// after returns the time d from now. While the timer is set, it reads only the monotonic clock,
// which takes half as long as time.Now.
func (e *expiry) after(d time.Duration) time.Time {
	if e.at.IsZero() || d > time.Hour { // the sum below must not overflow
		return time.Now().Add(d)
	}
	return e.at.Add(time.Since(e.at) + d)
}

// covers reports whether the timer fires by the deadline.
func (e *expiry) covers(deadline time.Time) bool { return !e.at.IsZero() && !deadline.Before(e.at) }

func (e *expiry) set(deadline time.Time, fire func()) {
	now := time.Now()
	wait := min(deadline.Sub(now), maxExpiry)
	if e.at = now.Add(wait); e.timer == nil {
		e.timer = time.AfterFunc(max(wait, 1), fire)
	} else {
		e.timer.Reset(max(wait, 1))
	}
}

func (e *expiry) stop() {
	if e.timer != nil {
		e.timer.Stop()
	}
}
