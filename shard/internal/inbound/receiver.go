package inbound

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/cluster/call"
	"github.com/troupe-go/troupe/internal/cluster/channel"
	"github.com/troupe-go/troupe/shard/internal/envelope"
)

// retention is how long the outcomes of a sender's requests stay available for a custodian.
const retention = channel.ForgetAfter

// A Receiver has what this node knows of the senders of one type. It is safe for concurrent use.
type Receiver struct {
	self     member.ID
	replies  call.Replies
	follower call.Follower

	needsSweep atomic.Bool

	mu    sync.Mutex
	peers map[member.ID]*Peer
}

// NewReceiver returns a receiver that knows no sender.
func NewReceiver(self member.ID, replies call.Replies) *Receiver {
	return &Receiver{self: self, replies: replies, peers: map[member.ID]*Peer{}}
}

// From returns the sender at the other end of a link.
func (r *Receiver) From(l *channel.Link) *Peer {
	p := r.peer(l.Peer())
	r.touch()
	if p.link.Load() != l {
		p.link.Store(l)
	}
	return p
}

func (r *Receiver) peer(id member.ID) *Peer {
	r.mu.Lock()
	defer r.mu.Unlock()
	p := r.peers[id]
	if p == nil {
		p = &Peer{id: id, replies: &r.replies, follower: &r.follower, last: lastTokens{}, shards: map[int]*intake{}}
		r.peers[id] = p
	}
	return p
}

func (r *Receiver) all() []*Peer {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Collect(maps.Values(r.peers))
}

// Cancel applies a sender's cancellation of an ask. It reports false if too many are waiting.
func (r *Receiver) Cancel(from member.ID, token uint64) bool { return r.follower.Cancel(from, token) }

// Lose tells the senders of a shard that this node has lost it without a handoff. They then need
// not wait for a handler that runs on.
func (r *Receiver) Lose(ownership envelope.Notice) {
	for _, p := range r.all() { // in any order: senders are independent
		p.lose(ownership)
	}
}

// Claim answers a custodian that has the copies of a sender's requests up to a token. Those that
// have not arrived yet are refused from now on, so that the report stays true.
func (r *Receiver) Claim(custodian, sender member.ID, upto uint64) *envelope.Report {
	p := r.peer(sender)
	r.touch()
	p.claim(custodian, upto)
	return p.report(r.self)
}

// A Legacy is what a leaving owner must pass on about one sender.
type Legacy struct {
	Report     *envelope.Report
	Link       *channel.Link // to the sender; nil if there has been none
	Custodians []member.ID   // that have claimed the sender's requests, or that it has introduced
}

// Legacies returns the final reports. The caller must have stopped giving requests to entities.
// Those that an entity still has are reported as open, or as doubtful if it has lost its shard.
func (r *Receiver) Legacies() (all []Legacy) {
	for _, p := range r.all() {
		report := p.report(r.self)
		report.IsFinal = true
		all = append(all, Legacy{Report: report, Link: p.link.Load(), Custodians: p.claimants()})
	}
	return all
}

// Sweep forgets the senders that are gone, and the returns that their senders have long seen.
func (r *Receiver) Sweep(now time.Time) {
	r.needsSweep.Store(false)
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.DeleteFunc(r.peers, func(_ member.ID, p *Peer) bool {
		isObsolete, hasRest := p.sweep(now)
		if hasRest && !isObsolete {
			r.touch()
		}
		return isObsolete
	})
}

// NeedsSweep reports whether a later Sweep may find something.
func (r *Receiver) NeedsSweep() bool { return r.needsSweep.Load() }

// LinkClosed records that a sender may be gone.
func (r *Receiver) LinkClosed() {
	r.touch()
	r.follower.LinkClosed()
}

func (r *Receiver) touch() {
	if !r.needsSweep.Load() {
		r.needsSweep.Store(true)
	}
}

// Senders returns the number of senders that are remembered.
func (r *Receiver) Senders() int { return len(r.all()) }
