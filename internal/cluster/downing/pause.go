package downing

import (
	"time"

	"github.com/troupe-go/troupe/internal/basics/timing"
)

// AllowPause tells the resolver that its node stops processing while [Resolver.PausedSince] is not
// zero, and that a log in the store decides which members are removed. It affects only
// [LeaseMajority]. When a decision is overdue, each member of the larger side then pauses, and each
// member of the smaller side downs itself. No member downs another without a grant.
func (r *Resolver) AllowPause() {
	_, lease := r.settings.Strategy.(LeaseMajority)
	r.pause.allowed = lease && !r.settings.DryRun
}

// PausedSince returns since when this node must not process, or zero. Each member of the larger
// side pauses when a decision is overdue, since the other side may have removed it. The pause ends
// when all unreachable members are down or reachable again.
func (r *Resolver) PausedSince() time.Time { return r.pause.since }

// AwaitsLease reports whether a decision is waiting for a [LeaseReply].
func (r *Resolver) AwaitsLease() bool { return r.pending != nil }

// pause is the state behind [Resolver.PausedSince].
type pause struct {
	allowed  bool
	since    time.Time
	deadline time.Time // of the pending request if it is Patient, else zero
	needless bool      // in the current situation, being overdue calls for nothing more
}

// isLarger reports whether this is the side that may wait for the store.
func (r *Resolver) isLarger() bool {
	l, _ := r.settings.Strategy.(LeaseMajority)
	s, e := newSides(r.situation()), electorate{role: l.Role}
	members := s.counted(e)
	here, there := s.count(e)
	return r.pause.allowed && len(members) > 0 && s.majority(here, there, members[0]).action == DownUnreachable
}

// overdueAt returns when this node must pause or give up, or zero. [Settings.Margin] must cover that,
// so a request that began late does not get its full time.
func (r *Resolver) overdueAt() time.Time {
	switch p := r.pause; {
	case !p.allowed || !p.since.IsZero() || r.down || r.unreached.downable == 0:
		return time.Time{}
	case r.pending != nil && r.unstable.IsZero():
		return p.deadline
	case r.pending != nil:
		return timing.Earliest(p.deadline, r.unstable.Add(r.settings.stopWithin(r.size())))
	case p.needless:
		return time.Time{}
	}
	return timing.Earliest(r.unstableUntil(), r.stableAt().Add(r.settings.asking()))
}

// pauseIfOverdue pauses the larger side, and reports whether this node must give up instead.
func (r *Resolver) pauseIfOverdue(now time.Time) (giveUp bool) {
	switch {
	case !timing.Due(r.overdueAt(), now):
	case r.pending != nil:
		r.pause.since = now
	case len(Decide(r.settings.Strategy, r.situation()).Down) == 0:
		r.pause.needless = true
	case r.isLarger():
		r.pause.since = now
	default:
		// An exiting member cannot be downed. It would stay overdue, and its timer would fire without end.
		r.pause.needless = true
		return true
	}
	return false
}

// request makes d the pending decision and returns the request for its lease.
func (r *Resolver) request(now time.Time, d Decision) *Acquire {
	a := &Acquire{At: now.Add(d.AcquireDelay), Patient: r.isLarger()}
	r.pending, r.pause.deadline = &d, time.Time{}
	if a.Patient {
		r.pause.deadline = a.At.Add(AskWithin)
	}
	return a
}
