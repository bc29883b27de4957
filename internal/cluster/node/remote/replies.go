package remote

import (
	"encoding/binary"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/basics/actorhook"
	"github.com/troupe-go/troupe/internal/basics/askstate"
	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/cluster/node"
	"github.com/troupe-go/troupe/internal/cluster/node/mux"
	"github.com/troupe-go/troupe/internal/cluster/peerlink"
	"github.com/troupe-go/troupe/wire"
)

// ErrPeerRemoved is documented in package troupe.
const ErrPeerRemoved = actor.Error("troupe: the node asked was removed from the cluster")

// errShardsEnded equals shard.ErrEnded, whose text is frozen.
const errShardsEnded = actor.Error("shard: this node has ended")

// errEnded ends the asks that wait when their own node ends. It matches errShardsEnded, because a call to
// an entity fails with whichever comes first.
var errEnded = fmt.Errorf("%w%.0w", actor.Error("troupe: this node has ended"), errShardsEnded)

// ErrReplyLost is documented in package troupe.
const ErrReplyLost = actor.Error("troupe: the answer could not be sent")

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
	pending.OnEnd(func() { r.take(id) })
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

// advance records the stage of an ask, and reports whether the ask still waits.
func (r *replies) advance(id uint64, stage askstate.Stage) bool {
	p := r.part(id)
	p.mu.Lock()
	defer p.mu.Unlock()
	w, ok := p.waiting[id]
	if t, tracked := w.pending.(interface{ Tracker() askstate.Tracker }); tracked {
		t.Tracker().Advance(stage)
	}
	return ok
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

// Expect implements troupe.Node.Expect.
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

// Awaits implements troupe.Node.Awaits.
func (n *Service) Awaits(correlation uint64) bool { return n.replies.has(correlation) }

func (n *Service) rejectOne(id uint64, err error) {
	if w, ok := n.replies.take(id); ok {
		w.pending.Reject(fmt.Errorf("ask at %s: %w", w.to, err))
	}
}

// Redirect implements troupe.Node.Redirect.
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

// Reply implements troupe.Node.Reply.
func (n *Service) Reply(asker member.ID, correlation uint64, payload []byte) error {
	return n.Replier(asker, correlation).Reply(payload)
}

// Replier implements troupe.Node.Replier.
func (n *Service) Replier(asker member.ID, correlation uint64) wire.Replier {
	return replier{n, asker, correlation}
}

type replier struct {
	service     *Service
	asker       member.ID
	correlation uint64
}

// Origin is who asked, and under which correlation id.
func (r replier) Origin() (asker member.ID, correlation uint64) { return r.asker, r.correlation }

// Replies are sent as: kind, correlation id, payload. The kind says who has produced an error. It
// travels beside the error, so a handler that returns the error of another ask cannot pass it on.
const (
	replyValue      byte = iota + 1
	replyUnanswered      // the error of a node that has given the request up
	replyError           // the recipient's own error
)

// ReplyHeader is the size of a reply frame without its payload.
const ReplyHeader = mux.Header + 1 + 8

// repliesInLane is how many asks in a row have their answers in one lane. All
// lanes are used, and answers that are given together are written together:
// spread over the lanes each would cost a write and a read of its own.
const repliesInLane = 256

// Reply sends the answer through the asker's outbox. A reply that cannot be sent is no failure of
// the actor: the asker gets an error, and the drop is counted.
func (r replier) Reply(payload []byte) error {
	r.send(replyValue, payload)
	return nil
}

// Fail reports that the recipient will not answer.
func (r replier) Fail(err error) error {
	r.send(replyUnanswered, wire.AppendError(nil, err))
	return nil
}

// Answer sends the error that the recipient itself has answered.
func (r replier) Answer(err error) error {
	r.send(replyError, wire.AppendError(nil, err))
	return nil
}

func (r replier) send(kind byte, payload []byte) {
	b := mux.Frames.Get().(*[]byte)
	defer mux.PutFrame(b)
	*b = appendReply(r.service.replyPort.Header((*b)[:0]), kind, r.correlation, payload)
	r.service.outboxes.send(r.asker, *b)
}

// A replyFrame is a reply as it is sent, with the port's header.
type replyFrame []byte

func appendReply(header []byte, kind byte, correlation uint64, payload []byte) replyFrame {
	return append(binary.BigEndian.AppendUint64(append(header, kind), correlation), payload...)
}

func (f replyFrame) correlation() uint64 { return binary.BigEndian.Uint64(f[mux.Header+1:]) }

func (f replyFrame) lane(p *mux.Port) peerlink.Lane {
	return p.Lane(uint32(f.correlation() / repliesInLane))
}

// lost returns the error reply that is sent in place of f.
func (f replyFrame) lost(cause error) replyFrame {
	err := fmt.Errorf("%w: %w", ErrReplyLost, cause)
	if f[mux.Header] == replyValue {
		err = actorhook.Fated(err, actor.Handled)
	}
	return appendReply(f[:mux.Header:mux.Header], replyUnanswered, f.correlation(), wire.AppendError(nil, err))
}

// replyReceiver is the handler of the reply port.
type replyReceiver struct{ service *Service }

func (h replyReceiver) Receive(_ member.ID, _ peerlink.Lane, payload []byte) {
	if len(payload) < 9 {
		h.service.Drops.Add(node.DropBadReply)
		return
	}
	w, ok := h.service.replies.take(binary.BigEndian.Uint64(payload[1:]))
	if !ok {
		h.service.Drops.Add(node.DropLateReply)
		return
	}
	switch body := payload[9:]; payload[0] {
	case replyValue:
		w.pending.Resolve(body)
	case replyError:
		w.pending.Fail(wire.DecodeError(body))
	case replyUnanswered:
		w.pending.Reject(wire.DecodeError(body))
	default:
		h.service.Drops.Add(node.DropBadReply)
		w.pending.Reject(fmt.Errorf("ask at %s: reply of unknown kind %d: %w", w.to, payload[0], wire.ErrUnknownName))
	}
}
