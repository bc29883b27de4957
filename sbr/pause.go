package sbr

import (
	"time"

	"github.com/troupe-go/troupe/internal/basics/timing"
)

// AllowPause tells the resolver that its node stops processing while [Resolver.PausedSince] is not
// zero. With [LeaseMajority], the larger side then waits for an unavailable store instead of
// downing itself. The smaller side still goes down.
func (r *Resolver) AllowPause() {
	_, lease := r.settings.Strategy.(LeaseMajority)
	r.pause.allowed = lease && !r.settings.DryRun
}

// PausedSince returns since when this node must not process, or zero. Each member of the larger
// side pauses when a decision is overdue, since the other side may have the lease. The pause ends
// when all unreachable members are down or reachable again.
func (r *Resolver) PausedSince() time.Time { return r.pause.since }

// AwaitsLease reports whether a decision is waiting for a [LeaseReply].
func (r *Resolver) AwaitsLease() bool { return r.pending != nil }

// pause is the state behind [Resolver.PausedSince].
type pause struct {
	allowed  bool
	since    time.Time
	deadline time.Time // of the pending request if it is Patient, else zero
	ruledOut bool      // in the current situation this side may not wait
}

// mayWait reports whether this is the larger side and has somebody to down.
func (r *Resolver) mayWait() bool {
	l, _ := r.settings.Strategy.(LeaseMajority)
	if !r.pause.allowed {
		return false
	}
	s, e := newSides(r.situation()), electorate{role: l.Role}
	members := s.counted(e)
	here, there := s.count(e)
	return len(members) > 0 && s.majority(here, there, members[0]).action == DownUnreachable &&
		len(Decide(l, s.Situation).Down) > 0
}

// pauseAt returns when the decision is overdue, or zero if no pause is to begin. That is never
// later than the side would have downed itself, so [Settings.Margin] covers it.
func (r *Resolver) pauseAt() time.Time {
	switch p := r.pause; {
	case !p.allowed || !p.since.IsZero() || r.down || r.unreached.downable == 0:
		return time.Time{}
	case r.pending != nil:
		return p.deadline
	case p.ruledOut:
		return time.Time{}
	}
	return timing.Later(r.stableAt(), timing.Earliest(r.unstableUntil(), r.stableAt().Add(AskWithin)))
}

func (r *Resolver) pauseIfOverdue(now time.Time) {
	switch at := r.pauseAt(); {
	case at.IsZero() || now.Before(at):
	case r.pending != nil || r.mayWait():
		r.pause.since = now
	default:
		r.pause.ruledOut = true
	}
}

// request makes d the pending decision and returns the request for its lease.
func (r *Resolver) request(now time.Time, d Decision) *Acquire {
	a := &Acquire{At: now.Add(d.AcquireDelay), Patient: r.mayWait()}
	r.pending, r.pause.deadline = &d, time.Time{}
	if a.Patient {
		r.pause.deadline = a.At.Add(AskWithin)
	}
	return a
}
