package app

import (
	"cmp"
	"fmt"
	"time"
)

const (
	minGracePeriod = 5 * time.Second
	// With fullGracePeriod, the phases of a shutdown have the timeouts below.
	fullGracePeriod = 50 * time.Second

	drainWithin = 15 * time.Second // requests in progress
	leaveWithin = 28 * time.Second
	flushWithin = 2 * time.Second // each of the two ports, and then spans
	exitWithin  = time.Second
)

// A shutdownPlan has the timeouts of a shutdown's phases.
type shutdownPlan struct{ drain, leave, flush time.Duration }

// planShutdown fits the phases to a grace period, if there is one. A short period shortens all alike.
// Requests get the rest of a long one, and what a chosen leave does not need.
func planShutdown(grace, leave time.Duration) (shutdownPlan, error) {
	if grace == 0 {
		return shutdownPlan{drain: drainWithin, leave: leave, flush: flushWithin}, nil
	}
	if grace < minGracePeriod {
		return shutdownPlan{}, fmt.Errorf("use at least %v", minGracePeriod)
	}
	scale := func(d time.Duration) time.Duration {
		return min(d, grace/(fullGracePeriod/time.Second)*(d/time.Second))
	}
	p := shutdownPlan{leave: cmp.Or(leave, scale(leaveWithin)), flush: scale(flushWithin)}
	p.drain = grace - p.leave - p.closing() - scale(exitWithin)
	if p.drain <= 0 {
		return shutdownPlan{}, fmt.Errorf("LeaveWithin is %v, which leaves no time for requests: raise the period, or leave LeaveWithin unset", leave)
	}
	return p, nil
}

// closing is the time for all that follows the leave.
func (p shutdownPlan) closing() time.Duration { return 3 * p.flush }

// withinGrace runs a phase that has no timeout of its own. With a grace period, it stops waiting at the limit.
func (p *process) withinGrace(phase string, limit time.Duration, run func() error) error {
	if p.GracePeriod == 0 {
		return run()
	}
	done := make(chan error, 1)
	go func() { done <- run() }()
	select {
	case err := <-done:
		return err
	case <-time.After(limit):
		p.Node.Log.Warn("a phase of the shutdown has used up its part of the grace period", "phase", phase, "limit", limit)
		return nil
	}
}
