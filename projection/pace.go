package projection

import "time"

const (
	defaultGather = 70 * time.Millisecond
	maxGather     = 10 * time.Second // well below the lag that /why reports
	// promptBatches is how many batches an idle worker can make before it counts as busy.
	promptBatches = 4
	// readEvery is the least time between those, so that a burst of events shares a query.
	readEvery = 5 * time.Millisecond
)

// A pace decides when a worker that has caught up reads again. A batch costs the database about as much as fifty of its
// events, so a busy worker lets them gather, while a lone event is handled at once. It is a token bucket that gains one batch
// in each period. The periods are the same for all workers, so that those of a node can share their reads.
type pace struct {
	period time.Duration // Config.Gather
	used   int           // tokens, as of the last batch
	last   time.Time     // when that began
}

func (p *pace) usedAt(now time.Time) int {
	periods := now.Truncate(p.period).Sub(p.last.Truncate(p.period)) / p.period
	return p.used - int(min(max(periods, 0), time.Duration(p.used)))
}

// begin counts a batch.
func (p *pace) begin(now time.Time) { p.used, p.last = min(p.usedAt(now)+1, promptBatches), now }

// isBusy reports whether the next batch waits for the next period.
func (p *pace) isBusy(now time.Time) bool { return p.usedAt(now) == promptBatches }

// delay returns how long a new event waits for its batch.
func (p *pace) delay(now time.Time) time.Duration {
	if p.isBusy(now) {
		return now.Truncate(p.period).Add(p.period).Sub(now)
	}
	return readEvery - now.Sub(p.last)
}
