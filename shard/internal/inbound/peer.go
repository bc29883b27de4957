package inbound

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/internal/cluster/call"
	"github.com/troupe-go/troupe/internal/cluster/channel"
	"github.com/troupe-go/troupe/shard/internal/envelope"
	"github.com/troupe-go/troupe/shard/internal/message"
)

// A Peer has the requests of one sending node.
type Peer struct {
	id       member.ID
	link     atomic.Pointer[channel.Link] // the latest; nil if only a custodian has named this sender
	replies  *call.Replies
	follower *call.Follower

	mu     sync.Mutex
	open   openRequests
	last   lastTokens
	shards map[int]*intake // only those in which a request has been returned or lost

	claimed    uint64      // custodians have the copies of the requests up to this token
	custodians []member.ID // those that have said so
	idleSince  time.Time   // when a sweep first found the sender gone and unasked for; zero otherwise
}

// An intake is what has gone wrong with the requests of one sender and shard.
type intake struct {
	lostUpto uint64 // the open requests up to this token were with a host that has lost the shard
	refuses  bool   // a request has been returned, and the sender has not resumed since

	// returned has the returns that the sender may not have seen. It is kept for a custodian.
	returned []returned
	sweptAt  time.Time // when a sweep first saw the last of them
}

type returned struct {
	token   uint64
	outcome envelope.Outcome
}

// Admit records a request that has arrived on a channel. The caller must settle it, and must return it
// unless isAdmitted. deadline is zero if the sender waits without a limit. left is the time from the
// arrival until then. slab may be nil.
func (p *Peer) Admit(from *channel.Channel, h *envelope.Request, deadline time.Time, left time.Duration, slab *Slab) (q *Request, isAdmitted bool) {
	q = slab.newRequest()
	q.Tag, q.peer, q.origin = message.NewTag(observe.Metadata(h.Metadata)), p, h.Origin
	q.number, q.shard, q.flags = h.Number, int32(h.Shard), h.Flags
	q.ask.From, q.ask.Token = from, h.Token
	q.ask.Tracker = q.end.Begin((*bytesResponder)(q), deadline, left).Tracker()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.last.set(h.Shard, h.Token)
	q.place = p.open.add(h.Token, q.shard)
	in, isClaimed := p.shards[h.Shard], h.Token <= p.claimed
	if in == nil {
		return q, !isClaimed
	}
	if h.Resumes && !isClaimed {
		in.refuses = false
		in.returned = slices.DeleteFunc(in.returned, func(r returned) bool { return r.token >= h.ResumeFrom && r.token > p.claimed })
	}
	return q, !in.refuses && !isClaimed
}

func (p *Peer) intakeLocked(shard int) *intake {
	if p.shards[shard] == nil {
		p.shards[shard] = new(intake)
	}
	return p.shards[shard]
}

// close removes a request that has been answered or handled.
func (p *Peer) close(q *Request) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.open.remove(q.place, q.ask.Token)
}

// giveBack records the return of a request.
func (p *Peer) giveBack(q *Request, mayHaveRun bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	outcome := envelope.NotHandled
	if mayHaveRun {
		outcome = envelope.Doubtful
	}
	in := p.intakeLocked(int(q.shard))
	in.refuses, in.sweptAt = true, time.Time{}
	in.returned = append(in.returned, returned{q.ask.Token, outcome})
	p.open.remove(q.place, q.ask.Token)
}

// isOrphaned reports whether nobody would send a returned request of this shard again. If an earlier
// one has been returned, a custodian may still come for that, and this one must not overtake it.
func (p *Peer) isOrphaned(shard int) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	in := p.shards[shard]
	return p.isGone() && p.claimed == 0 && (in == nil || !in.refuses)
}

func (p *Peer) isGone() bool {
	l := p.link.Load()
	return l == nil || l.IsClosed()
}

func (p *Peer) lose(ownership envelope.Notice) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if last := p.last.of(ownership.Shard); last > 0 {
		p.intakeLocked(ownership.Shard).lostUpto = last
		p.link.Load().First().Put(0, ownership.Record(envelope.KindLost), nil)
	}
}

func (p *Peer) claim(custodian member.ID, upto uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.claimed, p.idleSince = max(p.claimed, upto), time.Time{}
	if !slices.Contains(p.custodians, custodian) {
		p.custodians = append(p.custodians, custodian)
	}
}

func (p *Peer) claimants() []member.ID {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Clone(p.custodians)
}

func (p *Peer) report(owner member.ID) *envelope.Report {
	p.mu.Lock()
	defer p.mu.Unlock()
	r := &envelope.Report{Owner: owner, Sender: p.id, Last: maps.Collect(p.last.all), Unhandled: map[uint64]envelope.Outcome{}}
	for _, in := range p.shards {
		for _, back := range in.returned {
			r.Unhandled[back.token] = back.outcome
		}
	}
	for token, shard := range p.open.all {
		r.Unhandled[token] = envelope.Open
		if in := p.shards[shard]; in != nil && token <= in.lostUpto {
			r.Unhandled[token] = envelope.Doubtful
		}
	}
	return r
}

// sweep drops the old returns. It reports whether the whole peer can be forgotten, and whether it has
// anything that a later sweep could drop.
func (p *Peer) sweep(now time.Time) (isObsolete, hasRest bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.isGone() {
		if p.idleSince.IsZero() || p.open.len() > 0 {
			p.idleSince = now
		}
		return now.Sub(p.idleSince) >= retention, true
	}
	mayLackReturns := p.link.Load().Silence() >= time.Second
	for _, in := range p.shards {
		switch {
		case len(in.returned) == 0 || p.claimed > 0:
			continue
		case in.sweptAt.IsZero() || mayLackReturns:
			in.sweptAt = now
		case now.Sub(in.sweptAt) >= retention:
			in.returned = nil
		}
		hasRest = true
	}
	return false, hasRest
}
