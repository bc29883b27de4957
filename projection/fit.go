package projection

import (
	"cmp"
	"time"

	"github.com/troupe-go/troupe/store/driver"
)

const (
	// fitGrowth is how many times larger than a successful batch the next may be. The events of a small
	// batch may all have been cheap ones.
	fitGrowth = 16
	// remeasureAfter is the number of limited batches after which half a batch is timed, and then a single event.
	remeasureAfter = 4
)

// A fit keeps the batches of a slow handler within Config.Timeout, because a batch that times out has usually had most of
// its effects, and repeats them.
//
// An outage or a hanging event causes timeouts too, and smaller batches would then only lose time. So timeouts do not set
// the limit. The second one has the worker time a single event, and the limit follows from how much longer the successful
// batches take than that. A handler whose time does not depend on the size soon gets full batches again.
//
// A single event can be untypically quick, as when a handler ignores most events and makes one slow request for the others.
// So the worker also times half a batch. If that saves almost no time, the limit is useless, and is lifted.
//
// The limit leaves a margin, so a handler with a large fixed cost would never reach the size that it could take. If the timings
// predict that the largest batch that timed out would have fitted, the timeouts probably had another cause. The worker then
// tries that size, and lifts the limit if it succeeds. The prediction can be wrong, so each failed trial doubles the wait for
// the next one.
type fit struct {
	timeouts int           // since the handler has last shown that it can take a full batch
	single   time.Duration // of the last successful batch with one event
	size     int           // the number of events that is expected to fit; zero until single is known, and then at least 2
	limited  int           // batches that have reached size since single was measured; half a batch counts too
	atLimit  time.Duration // of the last of those batches

	largest   int  // the events of the largest batch that has timed out
	trial     bool // the next batch may have that size
	trialWait int  // the successful batches that must follow a timeout before a trial
	successes int  // since the last timeout
}

// limit returns the most events that the next batch may have.
func (f *fit) limit() int {
	switch {
	case f.timeouts < 2:
		return driver.MaxPage
	case f.trial:
		return max(f.size, f.largest)
	case f.size == 0 || f.limited > remeasureAfter:
		return 1
	case f.limited == remeasureAfter:
		return f.size / 2
	}
	return f.size
}

// failed counts a batch that has run out of time. A handler may give up shortly before its deadline.
func (f *fit) failed(events int, took, timeout time.Duration) {
	if events <= 1 || took < timeout-timeout/10 {
		return
	}
	if f.trial {
		f.trialWait = max(2*f.trialWait, remeasureAfter)
	}
	f.timeouts, f.largest, f.trial, f.successes = f.timeouts+1, max(f.largest, events), false, 0
}

// probeFailed gives up timing a single event. If no limit is known yet, the timeouts probably had the same cause.
func (f *fit) probeFailed() {
	f.limited = 0
	if f.size == 0 {
		f.timeouts = 0
	}
}

// succeeded adjusts the limit, which never falls below the size of this batch.
func (f *fit) succeeded(events int, took, timeout time.Duration) {
	fullBatchFits := events >= driver.MaxPage/4 && took/time.Duration(events) <= timeout/driver.MaxPage
	ignoresDeadline := took > timeout
	isHalf := f.limited == remeasureAfter && events > 0
	halvingIsUseless := isHalf && took >= f.atLimit-f.atLimit/8
	trialPassed := f.trial && events >= f.largest-f.largest/8 // a batch that is limited by its bytes varies in size
	switch {
	case fullBatchFits || ignoresDeadline || halvingIsUseless || trialPassed:
		*f = fit{}
	case f.timeouts < 2 || events == 0:
	case events == 1 && took > timeout/2: // any larger batch that succeeds has a fixed cost, so small ones would be slow
		f.single, f.size, f.limited = took, driver.MaxPage, 0
	case events == 1:
		f.single, f.size, f.limited = took, cmp.Or(f.size, fitGrowth), 0
	default:
		if isHalf || events >= f.size {
			f.limited, f.atLimit = f.limited+1, took
		}
		// The further events may use half of the time that the first one leaves.
		perEvent := max((took-f.single)/time.Duration(events-1), 1)
		expected := 1 + int(min((timeout-f.single)/2/perEvent, driver.MaxPage-1))
		f.size = max(events, min(expected, max(f.size, fitGrowth*events)))
		f.successes++
		if isComparable := events >= f.largest/4; isComparable {
			f.trial = f.successes >= f.trialWait && perEvent < (timeout-f.single)/time.Duration(f.largest-1)
		}
		if f.trial {
			f.limited = 0
		}
	}
}
