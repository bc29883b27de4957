package scheduler

// A Linger decides whether a goroutine should yield once before it blocks. Yielding pays if other
// goroutines are about to supply what it would wait for, because then it need not be parked and woken.
// For example, many askers of one actor would otherwise wake and park a worker for each ask.
//
// It repeats what has worked the last time. The zero value does not yield at first. A Linger belongs to
// one goroutine at a time.
type Linger struct {
	paying bool  // the last yield has made the wait unnecessary
	waits  uint8 // counts the calls of Pays, and may wrap around
}

// probe is the interval, in waits, at which a yield is tried although the last one did not pay.
const probe = 16

// Pays reports whether the caller should yield before this wait. If so, it must then call Paid.
func (l *Linger) Pays() bool {
	l.waits++
	return l.paying || l.waits%probe == 0
}

// Paid records whether the awaited event has happened during the yield.
func (l *Linger) Paid(happened bool) { l.paying = happened }
