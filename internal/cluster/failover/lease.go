package failover

import (
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/timing"
	"github.com/troupe-go/troupe/internal/cluster/verdict"
)

// A Request is one operation on a member's liveness lease.
type Request struct {
	Op      Op
	Cluster member.ClusterID // each has its own leases
	Member  member.ID
	TTL     time.Duration // of Acquire and Renew
	Token   int64         // of Renew
	Sent    time.Time
}

// An Op is what a request does.
type Op uint8

// The operations.
const (
	Acquire Op = iota + 1 // this node's own lease
	Renew                 // this node's own lease
	Check                 // read whether a subject holds its lease
	Fence                 // acquire a subject's lease for good, under an owner that all witnesses share
)

// An Answer is the result of a request.
type Answer struct {
	Request
	Result  Result
	Granted int64         // the token of a grant
	Left    time.Duration // how long a grant had to run at some time after Sent
}

// A Result is how a request has ended.
type Result uint8

// The results.
const (
	Failed  Result = iota // it may still take effect
	Granted               // of Acquire, Renew or Fence
	Held                  // by a witness after Acquire, and by the subject after Check or Fence
	Free                  // the lease has expired before Renew, or the subject does not hold it at Check
)

// A pacer spaces the requests for one lease. It does not wait long for an answer, because a request
// may hang although the next would succeed.
type pacer struct {
	sent    time.Time
	pending bool
}

// start reports whether a request may be sent now, and records it if so.
func (p *pacer) start(now time.Time, every time.Duration) bool {
	if p.pending {
		every = max(every, verdict.Overlap)
	}
	if now.Sub(p.sent) < every {
		return false
	}
	p.sent, p.pending = now, true
	return true
}

// lease is this node's liveness lease. Its TTL never changes, so a late renewal cannot shorten it.
type lease struct {
	timeout  time.Duration
	requests pacer

	token   int64     // zero if it must be acquired
	until   time.Time // this node may rely on it until then
	renewed time.Time // when the last grant arrived
	since   time.Time // since when grants have arrived without a gap
}

// request appends a request for the lease, if one is due.
func (l *lease) request(now time.Time, self member.ID, requests []Request) []Request {
	if !l.requests.start(now, interval(l.timeout)) {
		return requests
	}
	r := Request{Op: Acquire, Member: self, TTL: withDrift(l.timeout), Sent: now}
	if l.token != 0 && now.Sub(l.renewed) < r.TTL {
		r.Op, r.Token = Renew, l.token
	}
	return append(requests, r)
}

// answered takes an answer, and reports whether a witness holds the lease.
func (l *lease) answered(now time.Time, a Answer) (isFenced bool) {
	l.requests.pending = false
	switch a.Result {
	case Granted:
		if !l.isRenewing(now) {
			l.since = now
		}
		l.token, l.renewed = max(l.token, a.Granted), now
		l.until = timing.Later(l.until, a.Sent.Add(a.Left-a.Left/7))
	case Free:
		if a.Token == l.token {
			l.token, l.requests = 0, pacer{}
		}
	case Failed, Held:
	}
	return a.Result == Held
}

func (l *lease) isRenewing(now time.Time) bool { return now.Sub(l.renewed) < l.timeout/2 }

// settled reports whether this node reaches the store, and had done so for a while at some time. After
// an outage, living members need that long to get their leases.
func (l *lease) settled(now, at time.Time) bool {
	return l.isRenewing(now) && at.Sub(l.since) >= l.timeout/2
}
