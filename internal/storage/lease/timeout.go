package lease

import "time"

// A Timeout is the time limit of a request to a store whose latency varies. A fixed limit would
// either notice a lost request late, or never let a slow store answer.
type Timeout struct {
	least, most, current time.Duration
}

// NewTimeout returns a limit that starts at least, and can grow to most.
func NewTimeout(least, most time.Duration) Timeout {
	return Timeout{least: least, most: max(least, most), current: least}
}

// Limit returns the time that the next request gets.
func (t *Timeout) Limit() time.Duration { return t.current }

// Answered takes the latency of a request. The next one may take twice as long.
func (t *Timeout) Answered(took time.Duration) { t.set(2 * took) }

// Failed takes the time after which a request has failed. The next one gets at least
// half as long again.
func (t *Timeout) Failed(took time.Duration) { t.set(max(t.current, took+took/2)) }

func (t *Timeout) set(limit time.Duration) { t.current = min(max(limit, t.least), t.most) }
