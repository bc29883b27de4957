package failover

import (
	"slices"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
)

// subjects are the members that ping this node, and for which it is a witness.
type subjects struct {
	all      []*subject
	early    []earlyPing // oldest first
	resigned bool
}

// An earlyPing has overtaken the news of its sender's join. It is answered when that arrives, so that a
// new member has its witnesses within a few round trips.
type earlyPing struct {
	from member.ID
	ping Ping
}

// maxEarly bounds the early pings. A sender whose ping is dropped repeats it in its next round.
const maxEarly = 16

func (ss *subjects) keepEarly(from member.ID, p Ping) {
	ss.early = slices.DeleteFunc(ss.early, func(e earlyPing) bool { return e.from == from })
	ss.early = append(ss.early[max(0, len(ss.early)-maxEarly+1):], earlyPing{from, p})
}

func (ss *subjects) takeEarly() (early []earlyPing) {
	early, ss.early = ss.early, nil
	return early
}

type subject struct {
	id       member.ID
	last     Ping
	heard    time.Time
	state    subjectState
	lease    Result // what the last check since its last ping has found: Held or Free, or else Failed
	requests pacer
}

// A subjectState is how far the eviction of a subject has come.
//
//	heard           -> proposed  it is silent, and does not hold its lease
//	proposed        -> heard     it pings again or holds its lease, or this node may no longer propose
//	heard, proposed -> named     the log names it; from now on it gets no acknowledgement
//	named           -> fenced    its last acknowledgement has run out, and a witness holds its lease
type subjectState uint8

const (
	heard subjectState = iota
	proposed
	named
	fenced
)

// pinged returns the reply to a member that the log does not name, if it gets one.
func (ss *subjects) pinged(now time.Time, from member.ID, p Ping) (reply Message, ok bool) {
	s := ss.find(from)
	if s == nil && ss.resigned {
		return Message{Resigns: true}, true
	}
	if s == nil {
		s = &subject{id: from}
		ss.all = append(ss.all, s)
	}
	if s.state >= named || p.Seq <= s.last.Seq {
		return Message{}, false
	}
	s.last, s.heard, s.state, s.lease = p, now, heard, Failed
	return Message{Ack: p.Seq}, true
}

func (ss *subjects) markNamed(byLog member.Set) {
	for _, s := range ss.all {
		if s.state < named && byLog.Has(s.id) {
			s.state, s.requests = named, pacer{}
		}
	}
}

// resign drops the subjects that this node has not begun to fence, and returns them. It takes no new ones.
func (ss *subjects) resign() (released []member.ID) {
	ss.resigned = true
	ss.all = slices.DeleteFunc(ss.all, func(s *subject) bool {
		if s.state < named {
			released = append(released, s.id)
		}
		return s.state < named
	})
	return released
}

// forget drops the removed members that need no fence. Fencing one that was removed without it ends its margin.
func (ss *subjects) forget(v *member.View) {
	ss.all = slices.DeleteFunc(ss.all, func(s *subject) bool {
		needsFence := s.state != fenced && s.last.Timeout > 0 && !v.Ended(s.id)
		return member.Absent(v, s.id) && !needsFence
	})
}

// anySilent reports whether a subject that this node may propose has not pinged since a time.
func (ss *subjects) anySilent(since time.Time) bool {
	return slices.ContainsFunc(ss.all, func(s *subject) bool { return s.isWatched() && s.heard.Before(since) })
}

func (ss *subjects) find(id member.ID) *subject {
	if i := slices.IndexFunc(ss.all, func(s *subject) bool { return s.id == id }); i >= 0 {
		return ss.all[i]
	}
	return nil
}

// isWatched reports whether the subject relies on this node's acknowledgements, and still gets them.
func (s *subject) isWatched() bool { return s.last.Timeout > 0 && s.state < named }

// plan returns the request that the subject needs now, or else when it may need one.
func (s *subject) plan(now time.Time, v *member.View, mayPropose bool) (op Op, wake time.Time) {
	due := s.heard.Add(withDrift(s.last.Timeout)) // Until then it may act on the last acknowledgement.
	switch {
	case s.last.Timeout == 0, s.state == fenced:
		return 0, time.Time{}
	case s.state == named:
		op = Fence
		if v.Ended(s.id) || slices.Contains(v.Crashed, s.id) {
			return 0, time.Time{}
		}
	case !mayPropose, !mayFail(v, s.id):
		s.state = heard
		return 0, time.Time{}
	default:
		op = Check
	}
	if now.Before(due) {
		return 0, due
	}
	return op, time.Time{}
}

// mayFail reports whether silence of a member is a sign of failure. One that is Exiting stops by itself.
// If it has not confirmed that, the leader removes it once it is unreachable, and it is fenced then.
func mayFail(v *member.View, id member.ID) bool {
	return member.Lives(v, id) && member.StatusIn(v, id) != member.Exiting
}

// checked takes a reading of the subject's lease. settled reports that a living subject has had time to get it.
func (s *subject) checked(a Answer, settled bool) {
	s.requests.pending = false
	if a.Result != Failed {
		s.lease = a.Result
	}
	wasSilent := a.Sent.Sub(s.heard) >= s.last.Timeout
	switch {
	case s.state >= named, a.Result == Failed:
	case a.Result == Free && wasSilent && settled:
		s.state = proposed
	default:
		s.state = heard
	}
}
