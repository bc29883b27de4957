package remote

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/timing"
	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/internal/cluster/node"
	"github.com/troupe-go/troupe/internal/cluster/node/mux"
	"github.com/troupe-go/troupe/internal/cluster/peerlink"
	"github.com/troupe-go/troupe/transport"
)

// An outbox delivers replies to one peer. It keeps each reply until the peer no longer waits for
// it, which it learns in batches, so a reply costs no frame of its own. A reply that found the link
// full, or may have been lost with it, is sent again; the asker ignores duplicates.
type outbox struct {
	service *Service
	peer    member.ID
	session atomic.Uint64 // counts from 1; increases whenever the link goes up or down
	closed  atomic.Bool   // set under mu
	query   atomic.Uint64 // the number of the open query
	answers chan []byte
	wake    chan struct{} // there are new replies
	hurry   chan struct{} // a caller waits for the next round

	mu     sync.Mutex
	fresh  []keptReply   // not yet taken by run
	chunk  []byte        // small replies are copied here, to share one allocation
	bytes  int           // the cost of all kept replies
	next   uint64        // the seq of the next reply
	oldest uint64        // all replies before this seq are delivered
	misses int           // rounds in a row without an answer; only run writes it
	ended  bool          // the peer has shut down, so nobody waits for its answers
	round  chan struct{} // closed to wake those that wait
}

type keptReply struct {
	frame   replyFrame
	seq     uint64
	session uint64 // in which it was sent; 0 if it has to be sent
}

const (
	outboxBytes   = 128 << 20 // above this, large replies wait
	outboxReserve = 16 << 20  // on top of that, for small replies
	keptOverhead  = 64        // charged per reply, which bounds their number too
	// smallReply is the size up to which a reply never waits: the runtime sends such replies while
	// it holds locks.
	smallReply = 8 << 10
	chunkBytes = 32 << 10

	silentAfter   = 2 // unanswered queries; a link reset loses one
	ackEvery      = 100 * time.Millisecond
	ackTimeout    = time.Second
	outboxWait    = 10 * time.Second // for room
	outboxTimeout = 2 * time.Minute  // until an idle outbox, or that of a silent peer, closes
)

func newOutbox(n *Service, peer member.ID) *outbox {
	o := &outbox{
		service: n, peer: peer, answers: make(chan []byte, 2),
		wake: make(chan struct{}, 1), hurry: make(chan struct{}, 1), round: make(chan struct{}),
	}
	o.session.Store(1)
	return o
}

// send returns false if the outbox has closed and another must take the reply.
func (o *outbox) send(frame replyFrame) bool {
	if o.closed.Load() {
		return false
	}
	port, session := o.service.replyPort, o.session.Load()
	switch err := port.SendFrame(o.peer, frame.lane(port), frame); {
	case err == nil:
		return o.peer == o.service.Self || o.keep(frame, session)
	case errors.Is(err, transport.ErrFull):
		wake.Signal(o.hurry)
		return o.keep(frame, 0)
	case errors.Is(err, transport.ErrTooLarge) && len(frame) > smallReply:
		return o.send(o.lose(frame, err))
	default:
		o.service.Drops.Add(node.DropReply)
		return true
	}
}

// keep copies a reply into the outbox. A large one waits for room, which slows its actor to the
// pace of the link; without room, an error reply is kept in its place.
func (o *outbox) keep(frame replyFrame, session uint64) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	if len(frame) > smallReply && o.bytes >= outboxBytes {
		if frame[mux.Header] == replyValue {
			ctx, cancel := context.WithTimeout(context.Background(), outboxWait)
			o.await(ctx, func() bool { return o.bytes < outboxBytes })
			cancel()
		}
		if o.bytes >= outboxBytes {
			frame = o.lose(frame, fmt.Errorf("%d bytes of replies wait for %s", o.bytes, o.peer))
		}
	}
	switch {
	case o.closed.Load():
		return false
	case o.bytes >= outboxBytes+o.service.maxFrame+outboxReserve:
		if session == 0 {
			o.service.Drops.Add(node.DropReply)
		}
		return true
	case len(o.fresh) == 0:
		wake.Signal(o.wake)
	}
	o.fresh = append(o.fresh, keptReply{o.clone(frame), o.next, session})
	o.next++
	if o.bytes += len(frame) + keptOverhead; o.bytes > outboxBytes/8 {
		wake.Signal(o.hurry)
	}
	return true
}

func (o *outbox) clone(frame replyFrame) replyFrame {
	if len(frame) > smallReply {
		return slices.Clone(frame)
	}
	if len(frame) > cap(o.chunk) {
		o.chunk = make([]byte, 0, chunkBytes)
	}
	o.chunk = append(o.chunk, frame...)
	frame, o.chunk = o.chunk, o.chunk[len(frame):]
	return frame
}

// await waits, with mu held, until done returns true, the peer is silent or ctx ends.
func (o *outbox) await(ctx context.Context, done func() bool) {
	for !done() && o.expectsAnswerLocked() && ctx.Err() == nil {
		round := o.round
		o.mu.Unlock()
		wake.Signal(o.hurry)
		wake.Await(ctx, round)
		o.mu.Lock()
	}
}

func (o *outbox) expectsAnswerLocked() bool {
	return o.misses < silentAfter && !o.ended && !o.closed.Load()
}

func (o *outbox) peerEnded() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.ended = true
	if !o.closed.Load() {
		o.wakeWaitersLocked()
	}
}

func (o *outbox) wakeWaitersLocked() {
	close(o.round)
	o.round = make(chan struct{})
}

func (o *outbox) flush(ctx context.Context) {
	o.mu.Lock()
	defer o.mu.Unlock()
	upto := o.next
	o.await(ctx, func() bool { return o.oldest >= upto })
}

// run delivers the kept replies in rounds until the outbox closes.
func (o *outbox) run(ctx context.Context) {
	var kept []keptReply
	defer func() { o.close(kept) }()
	for heard := time.Now(); ctx.Err() == nil && time.Since(heard) < outboxTimeout && !o.service.removed.has(o.peer); {
		if len(kept) == 0 {
			if !wake.SleepUnless(ctx, o.wake, outboxTimeout) && o.closeIfEmpty() {
				return
			}
			heard = time.Now()
		}
		wake.SleepUnless(ctx, o.hurry, ackEvery)
		o.mu.Lock()
		kept = append(kept, o.fresh...)
		o.fresh = slices.Delete(o.fresh, 0, len(o.fresh))
		next := o.next
		o.mu.Unlock()

		before := costOf(kept)
		answered := o.acknowledge(ctx, kept)
		kept = slices.DeleteFunc(kept, func(k keptReply) bool { return k.frame == nil })
		if answered {
			heard = time.Now()
			o.resend(ctx, kept)
		}
		if len(kept) > 0 {
			next = kept[0].seq
		}
		o.endRound(before-costOf(kept), next, answered)
		wake.SleepUnless(ctx, nil, time.Millisecond) // callers that hurry must not make this a busy loop
	}
}

func (o *outbox) endRound(freed int, oldest uint64, answered bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.bytes -= freed
	o.oldest = oldest
	o.misses++
	if answered {
		o.misses = 0
	}
	o.wakeWaitersLocked()
}

// acknowledge clears the frames of the replies that the peer no longer waits for. It reports
// whether the peer answered.
func (o *outbox) acknowledge(ctx context.Context, kept []keptReply) bool {
	const perQuery = 8000 // fits the smallest MaxFrame
	for batch := range slices.Chunk(kept, perQuery) {
		awaited, ok := o.awaited(ctx, batch)
		if !ok {
			return false
		}
		for i, k := range batch {
			if !awaited[k.frame.correlation()] {
				batch[i].frame = nil
			}
		}
	}
	return true
}

// awaited asks the peer which of the replies it still waits for.
func (o *outbox) awaited(ctx context.Context, batch []keptReply) (ids map[uint64]bool, ok bool) {
	if o.peer == o.service.Self { // its replies are kept only when the loopback is full, which would refuse a query too
		ids = map[uint64]bool{}
		for _, k := range batch {
			ids[k.frame.correlation()] = o.service.replies.has(k.frame.correlation())
		}
		return ids, true
	}
	number := o.service.outboxes.queries.Add(1)
	o.query.Store(number)
	query := binary.BigEndian.AppendUint64(append(make([]byte, 0, ackHeader+8*len(batch)), ackQuery), number)
	for _, k := range batch {
		query = binary.BigEndian.AppendUint64(query, k.frame.correlation())
	}
	_ = o.service.outboxes.port.Send(o.peer, peerlink.Control, query) // a failure is a timeout below
	ctx, cancel := context.WithTimeout(ctx, timing.Backoff(o.misses, ackTimeout, 4*ackTimeout))
	defer cancel()
	for {
		select {
		case <-ctx.Done():
			return nil, false
		case answer := <-o.answers:
			if binary.BigEndian.Uint64(answer[1:]) != number {
				continue
			}
			ids = map[uint64]bool{}
			for id := range slices.Chunk(answer[ackHeader:], 8) {
				ids[binary.BigEndian.Uint64(id)] = true
			}
			return ids, true
		}
	}
}

// resend sends the replies that the present link has not taken, as far as it has room.
func (o *outbox) resend(ctx context.Context, kept []keptReply) {
	ctx, cancel := context.WithTimeout(ctx, ackEvery)
	defer cancel()
	port := o.service.replyPort
	for i := range kept {
		k, session := &kept[i], o.session.Load()
		if k.session == session {
			continue
		}
		switch err := port.SendFrameWait(ctx, o.peer, k.frame.lane(port), k.frame); {
		case err == nil:
			k.session = session
		case errors.Is(err, transport.ErrTooLarge):
			k.frame = o.lose(k.frame, err)
		case errors.Is(err, transport.ErrFull):
			wake.Signal(o.hurry)
		}
	}
}

// lose counts a reply as dropped and returns the error reply that replaces it.
func (o *outbox) lose(frame replyFrame, cause error) replyFrame {
	o.service.Drops.Add(node.DropReply)
	return frame.lost(cause)
}

func (o *outbox) closeIfEmpty() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.closed.Store(len(o.fresh) == 0)
	return o.closed.Load()
}

// close counts the replies that no link has taken.
func (o *outbox) close(kept []keptReply) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.closed.Store(true)
	for _, k := range append(kept, o.fresh...) {
		if k.session == 0 {
			o.service.Drops.Add(node.DropReply)
		}
	}
	o.fresh, o.chunk = nil, nil
	close(o.round)
}

func costOf(kept []keptReply) (bytes int) {
	for _, k := range kept {
		bytes += len(k.frame) + keptOverhead
	}
	return bytes
}
