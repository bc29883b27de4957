package remote

import (
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/basics/askstate"
	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/cluster/call"
	"github.com/troupe-go/troupe/internal/cluster/channel"
	"github.com/troupe-go/troupe/internal/cluster/node"
	"github.com/troupe-go/troupe/internal/cluster/node/mux"
	"github.com/troupe-go/troupe/wire"
)

// ErrPeerRemoved is documented in package troupe.
const ErrPeerRemoved = actor.Error("troupe: the node asked was removed from the cluster")

// errShardsEnded equals shard.ErrEnded, whose text is frozen.
const errShardsEnded = actor.Error("shard: this node has ended")

// errEnded ends the asks that wait when their own node ends. It matches errShardsEnded, because a call to
// an entity fails with whichever comes first.
var errEnded = fmt.Errorf("%w%.0w", actor.Error("troupe: this node has ended"), errShardsEnded)

// replies holds the asks of this node that wait for an answer from another
// one, by correlation id. Ids go round the parts, so that askers rarely meet on
// a lock.
type replies struct {
	next  atomic.Uint64
	parts [replyParts]replyPart

	mu     sync.Mutex
	timers map[member.ID]bool // the peers for which rejectLater has a timer
}

const replyParts = 64 // a power of two

type replyPart struct {
	mu      sync.Mutex
	waiting map[uint64]waiting
}

type waiting struct {
	to      member.ID  // the node known to have the request; zero if there is none
	via     *member.ID // the node that first forwarded it, or nil
	pending wire.Pending
	kept    bool // its sender redelivers the request, so it outlives the removal of to

	reporter *channel.Channel // leads to the node that has last reported the ask's stage, or is nil
}

// redeliveryTimeout is how long a kept ask waits for a reply or a redirect after the removal of the
// node to which it was forwarded. The forwarding node does not redeliver what was acknowledged.
const redeliveryTimeout = 5 * time.Minute

func (r *replies) part(id uint64) *replyPart { return &r.parts[id%replyParts] }

// add keeps pending until it ends, is taken, or is rejected.
func (r *replies) add(to member.ID, pending wire.Pending) uint64 {
	id := r.next.Add(1)
	p := r.part(id)
	p.mu.Lock()
	if p.waiting == nil {
		p.waiting = map[uint64]waiting{}
	}
	p.waiting[id] = waiting{to: to, pending: pending, kept: to == member.ID{}}
	p.mu.Unlock()
	pending.OnEnd(func() {
		if w, isUnanswered := r.take(id); isUnanswered && w.reporter != nil {
			call.Put(w.reporter, call.Cancel, id, nil)
		}
	})
	return id
}

func (r *replies) take(id uint64) (waiting, bool) {
	p := r.part(id)
	p.mu.Lock()
	defer p.mu.Unlock()
	w, ok := p.waiting[id]
	delete(p.waiting, id)
	return w, ok
}

// redirect records that another node has the request now.
func (r *replies) redirect(id uint64, to member.ID) (w waiting, ok bool) {
	p := r.part(id)
	p.mu.Lock()
	defer p.mu.Unlock()
	if w, ok = p.waiting[id]; ok {
		if w.via == nil {
			w.via = new(w.to)
		}
		w.to = to
		p.waiting[id] = w
	}
	return w, ok
}

func (r *replies) has(id uint64) bool {
	p := r.part(id)
	p.mu.Lock()
	defer p.mu.Unlock()
	_, ok := p.waiting[id]
	return ok
}

// advance records the stage of an ask, or cancels the request if the ask has ended.
func (r *replies) advance(from *channel.Channel, id uint64, stage askstate.Stage) {
	p := r.part(id)
	p.mu.Lock()
	defer p.mu.Unlock()
	w, ok := p.waiting[id]
	switch {
	case ok:
		w.reporter = from
		p.waiting[id] = w
		w.pending.Tracker().Advance(stage)
	case stage < askstate.StageNoReply:
		call.Put(from, call.Cancel, id, nil)
	}
}

// awaits reports whether an ask waits for a reply from a node.
func (r *replies) awaits(peer member.ID) (found bool) {
	for i := range r.parts {
		p := &r.parts[i]
		p.mu.Lock()
		for _, w := range p.waiting {
			found = found || w.to == peer
		}
		p.mu.Unlock()
	}
	return found
}

// reject ends the asks for which gone returns true.
func (r *replies) reject(gone func(waiting) bool, err error) {
	for i := range r.parts {
		p := &r.parts[i]
		var ended []waiting
		p.mu.Lock()
		for id, w := range p.waiting {
			if gone(w) {
				ended = append(ended, w)
				delete(p.waiting, id)
			}
		}
		p.mu.Unlock()
		for _, w := range ended {
			w.pending.Reject(fmt.Errorf("ask at %s: %w", w.to, err))
		}
	}
}

// Expect registers a pending ask and returns its correlation ID. The ask fails with
// [ErrPeerRemoved] if the peer is removed. With the zero ID the caller must ensure a reply: the ask
// fails only five minutes after the removal of a node to which it was last redirected.
func (n *Service) Expect(to member.ID, pending wire.Pending) (correlation uint64) {
	id := n.replies.add(to, pending)
	// What ended before the ask was in the table did not end it.
	switch {
	case n.IsEnding():
		n.rejectOne(id, errEnded)
	case n.removed.has(to):
		n.rejectOne(id, ErrPeerRemoved)
	}
	return id
}

// Awaits reports whether the ask with that ID has neither ended nor been answered.
func (n *Service) Awaits(correlation uint64) bool { return n.replies.has(correlation) }

func (n *Service) rejectOne(id uint64, err error) {
	if w, ok := n.replies.take(id); ok {
		w.pending.Reject(fmt.Errorf("ask at %s: %w", w.to, err))
	}
}

// Redirect changes the peer whose removal fails a pending ask.
func (n *Service) Redirect(correlation uint64, to member.ID) {
	switch w, ok := n.replies.redirect(correlation, to); {
	case !ok || !n.removed.has(to):
	case w.kept:
		n.rejectLater(to)
	default:
		n.rejectOne(correlation, ErrPeerRemoved)
	}
}

// rejectLater fails the asks that are still at a removed peer after redeliveryTimeout.
func (n *Service) rejectLater(peer member.ID) {
	r := &n.replies
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.timers[peer] {
		return
	}
	r.timers[peer] = true
	time.AfterFunc(redeliveryTimeout, func() {
		r.mu.Lock()
		delete(r.timers, peer)
		r.mu.Unlock()
		r.reject(func(w waiting) bool { return w.to == peer }, ErrPeerRemoved)
	})
}

// resolve ends an ask with its reply.
func (n *Service) resolve(kind call.Kind, id uint64, body []byte) {
	w, ok := n.replies.take(id)
	if !ok {
		n.Drops.Add(node.DropLateReply)
		return
	}
	call.Resolve(w.pending, kind, body)
}

// ReplyHeader is what a reply adds to its payload, as far as Config.MaxFrame is concerned.
const ReplyHeader = mux.Header + call.HeaderSize

// Replier returns the replier for another node's ask. It is a [Forwarded].
func (n *Service) Replier(asker member.ID, correlation uint64) wire.Replier {
	return &replier{sender: &n.sender, Ask: call.Ask{From: n.links.Link(asker).First(), Token: correlation}}
}

// A replier implements wire.Replier. A reply that cannot be sent is no failure of the actor: the
// asker gets an error, and the drop is counted.
type replier struct {
	call.Ask
	sender   *call.Replies
	deadline time.Time // zero for none
}

// Origin implements Forwarded.
func (r *replier) Origin() (asker member.ID, correlation uint64) {
	return r.From.Link().Peer(), r.Token
}

// Deadline returns when the asker gives up.
func (r *replier) Deadline() (time.Time, bool) { return r.deadline, !r.deadline.IsZero() }

func (r *replier) Reply(payload []byte) error { return r.send(call.Value, payload) }
func (r *replier) Answer(err error) error     { return r.send(call.Error, wire.AppendError(nil, err)) }

func (r *replier) Fail(err error) error { return r.send(call.Unanswered, wire.AppendError(nil, err)) }

func (r *replier) send(kind call.Kind, body []byte) error {
	r.Answered.Store(true)
	r.sender.Send(r.From, kind, r.Token, nil, body)
	return nil
}
