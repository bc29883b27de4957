package outbound

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/basics/askstate"
	"github.com/troupe-go/troupe/internal/basics/extension"
	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/cluster/call"
	"github.com/troupe-go/troupe/internal/cluster/channel"
	"github.com/troupe-go/troupe/internal/cluster/node/remote"
	"github.com/troupe-go/troupe/shard/internal/envelope"
	"github.com/troupe-go/troupe/shard/internal/message"
	"github.com/troupe-go/troupe/wire"
)

// Config describes a [Sender].
type Config struct {
	Self          member.ID
	Shards        int
	Links         *channel.Set
	Accounts      *message.Accounts
	DeliverWithin time.Duration
	CallOnly      bool

	// LacksLease reports whether a node that stays in the cluster is known to have no lease in the type's ring.
	LacksLease func(member.ID) bool
	// Wake is called when a message is sent while [Sender.Rest] is in effect.
	Wake func()
}

// A Sender has what the routes of one type share. It is safe for concurrent use.
type Sender struct {
	Config

	// Once makes new messages go at most once. A call-only node learns that from the members.
	Once atomic.Bool

	outlets outlets
	tokens  atomic.Uint64 // the last one that was given out
	isBusy  atomic.Bool   // a message has been sent since the last call of Rest

	mu    sync.RWMutex
	peers map[*channel.Link]*peer
}

// NewSender returns a sender without routes.
func NewSender(cfg Config) *Sender {
	return &Sender{Config: cfg, outlets: newOutlets(cfg.Shards), peers: map[*channel.Link]*peer{}}
}

// peerAt returns the peer for the present link to a node.
func (s *Sender) peerAt(node member.ID) *peer {
	l := s.Links.Link(node)
	s.mu.Lock()
	defer s.mu.Unlock()
	p := s.peers[l]
	if p == nil {
		p = &peer{link: l, accounts: s.Accounts, windows: map[int]*window{}}
	}
	if !l.IsClosed() {
		s.peers[l] = p
	}
	return p
}

func (s *Sender) all() []*peer {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return slices.Collect(maps.Values(s.peers))
}

// Touch makes IsBusy true.
func (s *Sender) Touch() {
	if !s.isBusy.Load() && s.isBusy.CompareAndSwap(false, true) {
		s.Wake()
	}
}

// IsBusy reports whether the routes need their periodic [Route.Beat], and the sender its Review.
func (s *Sender) IsBusy() bool { return s.isBusy.Load() }

// Rest makes IsBusy false until the next message or Touch.
func (s *Sender) Rest() { s.isBusy.Store(false) }

// An Owner takes the records of one link that settle this node's messages.
type Owner struct {
	peer    *peer
	links   *channel.Set
	replies int   // so far
	wave    *wave // nil until there are several replies
}

// A wave holds the requests of the callers that one batch has woken, until all of those have run.
type wave struct {
	callers askstate.Wave
	hold    channel.Hold
}

// End follows the last record of the batch.
func (o *Owner) End() {
	if o.wave != nil {
		o.wave.callers.Leave()
		o.wave = nil
	}
}

// wake precedes the end of an ask. A single reply holds nothing back.
func (o *Owner) wake(ask askstate.Tracker) {
	o.replies++
	if o.replies == 1 {
		return
	}
	if o.wave == nil {
		o.wave = new(wave)
		o.wave.callers.Begin(&o.wave.hold)
		o.wave.hold.Begin(o.links)
	}
	o.wave.callers.Add(ask)
}

// From returns the owner at the other end of a link.
func (s *Sender) From(l *channel.Link) Owner {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return Owner{peer: s.peers[l], links: s.Links}
}

// Settle applies a record about one request: a reply, a stage, or one of KindHandled and KindReturned.
// If needsFlush, the caller must then flush the route of the shard.
func (o *Owner) Settle(kind call.Kind, token uint64, body []byte) (shard int, needsFlush bool, err error) {
	if (kind == call.Stage || kind == envelope.KindReturned) && len(body) != 1 {
		return 0, false, envelope.ErrEnvelope
	}
	if o.peer == nil {
		return 0, false, nil
	}
	if w := o.peer.settle(o, kind, token, body); w != nil {
		return w.shard, true, nil
	}
	return 0, false, nil
}

// Lose applies a record of KindLost, and reports whether the caller must flush the shard's route.
func (o *Owner) Lose(n envelope.Notice) (needsFlush bool) {
	return o.peer != nil && o.peer.lose(n) != nil
}

// resolve ends an ask with a reply. If an earlier owner may have handled the ask, the refusal of a
// later one does not make a retry safe, so its mark must not reach the caller.
func resolve(ask wire.Pending, kind call.Kind, body []byte, isRepeat bool) {
	if kind == call.Unanswered && isRepeat {
		if err := wire.DecodeError(body); actor.FateOf(err) == actor.NotHandled {
			ask.Reject(fmt.Errorf("%w: %w", actor.ErrNoReply, lateRefusal{err}))
			return
		}
	}
	call.Resolve(ask, kind, body)
}

// A lateRefusal matches the causes of a refusal, except those that promise that the ask had no effect.
type lateRefusal struct{ refusal error }

func (e lateRefusal) Error() string { return e.refusal.Error() }

func (e lateRefusal) Is(target error) bool {
	cause, _ := target.(actor.Error)
	isPromise := cause == actor.ErrNotHandled || cause == extension.Overloaded
	return !isPromise && errors.Is(e.refusal, target)
}

// Awaits reports whether a message is unsettled on a link.
func (s *Sender) Awaits(l *channel.Link) bool {
	o := s.From(l)
	return o.peer != nil && o.peer.has(func(*Pending) bool { return true })
}

// Owners returns the nodes that are not known to be gone, and have unsettled messages.
func (s *Sender) Owners() (nodes []member.ID) {
	for _, p := range s.all() {
		if p.has(func(*Pending) bool { return p.fate == Alive }) {
			nodes = append(nodes, p.link.Peer())
		}
	}
	return nodes
}

// Judge records the end of the nodes that are gone. If it reports true, the caller must flush all routes.
func (s *Sender) Judge(fateOf func(member.ID) Fate, now time.Time) (changed bool) {
	for _, p := range s.all() {
		if node := p.link.Peer(); node != s.Self && p.setFate(fateOf(node), now) {
			changed = true
		}
	}
	return changed
}

// ApplyReport takes the final report of an owner about this node. The caller must then flush all routes.
func (s *Sender) ApplyReport(r *envelope.Report) {
	for _, p := range s.all() {
		if p.link.Peer() == r.Owner {
			p.applyReport(r)
		}
	}
}

// Review fails the asks whose reply was lost with a former owner, and forgets the peers that are
// gone. It reports whether it must be called again.
func (s *Sender) Review(now time.Time) (again bool) {
	for _, p := range s.all() {
		lost, isObsolete := p.review(now)
		for _, m := range lost {
			s.loseReply(p.link.Peer(), m.Extract())
		}
		if isObsolete {
			s.mu.Lock()
			delete(s.peers, p.link)
			s.mu.Unlock()
		}
		again = again || !isObsolete && (p.link.IsClosed() || p.has(func(*Pending) bool { return true }))
	}
	return again
}

// loseReply fails a charged ask that a node has handled before it went.
func (s *Sender) loseReply(owner member.ID, m message.Message) {
	s.Accounts.Refund(&m)
	s.Accounts.Counts.Add(message.DropReplyLost)
	m.Ask.Reject(fmt.Errorf("the reply of former owner %s did not arrive: %w", owner, remote.ErrPeerRemoved))
}

// LastToken returns a token that is at least as high as that of every message so far.
func (s *Sender) LastToken() uint64 { return s.tokens.Load() }

// Forwards reports whether this node still has to pass on the reply to another node's ask, among
// the messages up to a token.
func (s *Sender) Forwards(upto uint64) bool {
	return slices.ContainsFunc(s.all(), func(p *peer) bool {
		return p.has(func(m *Pending) bool { return m.token <= upto && m.state == handled && m.isForwarded() })
	})
}

// Abandon gives up all unsettled messages, when the node ends.
func (s *Sender) Abandon() {
	for _, p := range s.all() {
		all := p.takeAll()
		slices.SortFunc(all, func(a, b *Pending) int { return cmp.Compare(a.token, b.token) })
		for _, m := range all {
			was := m.state
			s.abandon(was, m.Extract())
		}
	}
}

func (s *Sender) abandon(was state, m message.Message) {
	switch was {
	case open:
		s.Accounts.DropCharged(message.DropUnconfirmed, message.ErrEnded, m)
	case returned:
		s.Accounts.DropCharged(message.DropEnded, message.ErrEnded, m)
	case handled:
		s.Accounts.Refund(&m)
		m.Ask.Reject(message.ErrEnded)
	}
}
