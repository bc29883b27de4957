package batch

import (
	"cmp"
	"time"
)

// AloneFor is how long work that has been slow, or has failed, stays out of shared requests. If it keeps doing so, it costs
// the others at most one request in that time.
const AloneFor = time.Second

// costs learns what any request costs, and which kinds of call cost far more. It does no I/O.
type costs struct {
	// fixed is a moving average of the duration of a request with one row, or 0 before the first. A larger request can only
	// lower it. Otherwise cold reads would make calls wait longer, and their requests would grow larger and slower still.
	fixed time.Duration
	// perRow is a moving average of the duration of any request, divided by its rows.
	perRow time.Duration
	// alone has the kinds that share nothing, until one of their calls is quick after the given time.
	alone map[Kind]time.Time
}

func (c *costs) isSlow(call *Call) bool {
	_, slow := c.alone[call.Kind]
	return slow
}

// worthWaiting returns how long calls wait for the end of a request. That is the fixed cost, multiplied by how much cheaper
// sharing has made a row. Rows that wait for a disk get no cheaper, so their calls soon go side by side.
//
// The least wait is a quarter above the fixed cost. That cost is an average, so many healthy requests exceed it a little.
// Calls that overtook those would add requests, and hardly be answered sooner.
func (c *costs) worthWaiting() time.Duration {
	if c.perRow <= 0 {
		return Slow
	}
	fixed := min(c.fixed, Slow)
	return min(max(fixed+fixed/4, fixed*fixed/c.perRow), Slow)
}

// Average moves a moving average towards a sample. An outlier counts as twice the average.
func Average(mean, sample time.Duration) time.Duration {
	if mean == 0 {
		return sample
	}
	return mean + (min(sample, 2*mean)-mean)/4
}

// observe takes a request that has ended. A slow shared request does not show which call was the cause, so each of its
// kinds goes alone once.
func (c *costs) observe(r *request, now time.Time) {
	took, single := now.Sub(r.began), len(r.calls) == 1
	c.fixed = cmp.Or(c.fixed, took)
	slow := took > Slow+4*c.fixed
	if r.rows <= 1 || took < c.fixed {
		c.fixed = Average(c.fixed, took)
	}
	c.perRow = Average(c.perRow, took/time.Duration(max(r.rows, 1)))
	if c.alone == nil {
		c.alone = map[Kind]time.Time{}
	}
	for _, call := range r.calls {
		switch {
		case slow && single:
			c.alone[call.Kind] = now.Add(AloneFor)
		case slow && !c.isSlow(call):
			c.alone[call.Kind] = now
		case single && !now.Before(c.alone[call.Kind]):
			delete(c.alone, call.Kind)
		}
	}
	delete(c.alone, Kind{})
}
