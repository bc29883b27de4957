package shard

import (
	"context"
	"errors"
	"fmt"
	"hash/fnv"
	"iter"
	"log/slog"
	"reflect"
	"sync"
	"sync/atomic"
	"time"
	"unsafe"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/basics/drops"
	"github.com/troupe-go/troupe/internal/basics/layout"
	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/internal/basics/printable"
	"github.com/troupe-go/troupe/internal/cluster/node/remote"
	"github.com/troupe-go/troupe/internal/storage/storeuse"
	"github.com/troupe-go/troupe/placement"
	"github.com/troupe-go/troupe/shard/internal/authority"
	"github.com/troupe-go/troupe/shard/internal/budget"
	"github.com/troupe-go/troupe/shard/internal/control"
	"github.com/troupe-go/troupe/shard/internal/fence"
	"github.com/troupe-go/troupe/shard/internal/remember"
	"github.com/troupe-go/troupe/shard/internal/shardid"
	"github.com/troupe-go/troupe/shard/internal/transfer"
	"github.com/troupe-go/troupe/transport"
)

// A router is one type on one node. It is the sink behind entity refs and executes the control
// loop's decisions.
//
// Lock order: ackBatch.settling, then one slot's lock, then leaves (budget, limiters, cells).
type router[M any] struct {
	observer[M]
	node      node
	tags      *tagPort // nil without interceptors
	port      port
	self      troupe.ID
	log       *slog.Logger
	typ       config[M]
	options   []actor.Option
	starter   actor.Start[M] // the method value of start, which would cost each entity 24 bytes
	control   *control.Loop
	authority authority.Authority // owned by the loop while it runs
	layout    *fence.Layout       // nil if nothing can be stored
	storeUse  *storeuse.Use
	replicas  replication
	stuck     stuckWatch
	ready     chan struct{} // closed when port is set: frames may come before

	// slots are made on first use: one for each number from 0 on, then one for
	// each negative number, since a ShardFunc may give some; see placement.JavaHash.
	slots []atomic.Pointer[slot[M]]

	known, small known // named types; those of them whose values are never large
	active       directory[M]
	count        atomic.Int64 // of the entities
	drained      atomic.Bool
	leased       atomic.Bool // this node has had a ring lease
	limit        limits[M]   // empty if there are none
	backoffs     *backoffs
	rememberer   *remember.Workers // nil if nothing is remembered
	recovery     *recovery[M]      // of what is remembered, or always lives; nil if nothing is
	always       always
	roundtrip    bool // local messages are encoded and decoded too

	budget     *budget.Budget
	maxMessage int            // encoded bytes
	blocked    budget.Waiters // of those who wait until full lanes and mailboxes are tried again
	frames     sync.Pool      // of *[]byte
	drops      drops.Counter[Drop]
	warnings   *drops.Log
	ended      atomic.Bool

	// For what is delivered at least once.
	reliable bool // the type is
	acks     ackBatch[M]
	beating  atomic.Bool // this node keeps messages, or did a moment ago

	heartbeats atomic.Bool // another round of them is needed

	asks openAsks[M]

	// For a leave.
	stopBy   atomic.Pointer[time.Time] // when draining entities have their contexts cancelled
	leaving  atomic.Bool
	sealed   atomic.Bool // tells are refused
	transfer atomic.Pointer[transfer.Transfer]

	began    time.Time
	orderDue alarm // when the next message that waits to be put in order is due, since began

	// The loop's.
	drains     []*drain[M]
	allocateAt time.Time // when unallocated shards are requested again, with Remember
	expireAt   time.Time
	strandAt   time.Time
	sweep      sweep
	loads      *loads // nil: the strategy does not go by them

	ackAt, ackedAt, beatAt, heartbeatAt time.Time
}

func (r *router[M]) ref(id string) actor.Ref[M] { return actor.NewRef[M](r, id) }

// Describe names an entity, as type/id. A long or unprintable ID is shortened and quoted.
func (r *router[M]) Describe(id string) string { return r.typ.Name + "/" + printable.ID(id) }

// Explain says how an entity's shard stands here, to an ask that has waited in vain.
func (r *router[M]) Explain(id string) string {
	s, err := r.slotOf(id)
	if err != nil {
		return ""
	}
	return s.describe()
}

// Deliver implements Tell. For an active local entity it checks the message's type, looks up the ID
// and appends to the mailbox, without the slot's lock.
func (r *router[M]) Deliver(ctx context.Context, id string, m M) error {
	var metadata *tag
	if r.chain != nil {
		sending, ok := ctx.(intercepted)
		if !ok {
			return r.intercept(ctx, id, m, r.Deliver)
		}
		metadata = newTag(sending.metadata)
	}
	t := typeOf(m)
	small := r.small.has(t)
	if !small && !r.known.has(t) {
		if err := r.check(t, m); err != nil {
			return r.refuse(id, err)
		}
	}
	if r.roundtrip {
		var err error
		if m, err = r.typ.Protocol.RoundtripChecked(m, r.node.CheckSize); err != nil {
			return r.refuse(id, err)
		}
	}
	if e, cell := r.mailbox(id); cell != nil && metadata == nil && (small || r.sizeOf(m) < largeMessage) {
		e.uses.Count()
		err := cell.Deliver(ctx, id, m)
		if err == nil {
			if r.loads != nil {
				e.host.s.meter.messages.Add(1)
			}
			return nil
		}
		// It may just have closed: a passivation, a move, a crash.
		if !errors.Is(err, actor.ErrStopped) {
			return r.refuse(id, err)
		}
	}
	s, err := r.slotOf(id)
	if err != nil {
		return r.refuse(id, err)
	}
	p, rt := message[M]{id: id, m: m, tag: metadata}, s.direct.Load()
	if rt != nil && rt.host == nil {
		return s.tellRemote(ctx, rt, p) // which learns the size by encoding
	}
	if !small {
		p.size = r.sizeOf(m)
	}
	return s.tell(ctx, rt, p)
}

// check verifies that the protocol names t, the type of m, and remembers it.
func (r *router[M]) check(t *byte, m M) error {
	if err := r.typ.Protocol.Check(m); err != nil {
		return err
	}
	sizer := layout.SizerOf(reflect.TypeOf(m))
	if size, ok := sizer.Constant(); ok && size < largeMessage {
		r.small.add(t)
	} else {
		r.known.add(t)
	}
	return nil
}

// sizeOf estimates the size of a message without encoding it.
func (r *router[M]) sizeOf(m M) int {
	return layout.Size(layout.SizerOf(reflect.TypeOf(m)), m, r.maxMessage)
}

// Expired counts an ask that an entity has skipped.
func (r *router[M]) Expired(string) { r.drops.Add(DropExpired) }

// TimerLost reports a timer of a passivated entity.
func (r *router[M]) TimerLost(name string) { observe.Of(r.node).Timers.Lost(r.typ.Name, name) }

// Stage refines what was recorded about an ask that has timed out.
func (r *router[M]) Stage(id string, recorded actor.Stage) actor.Stage {
	s, err := r.slotOf(id)
	if err != nil {
		return recorded
	}
	return s.stage(recorded)
}

// mailbox is the direct route to an entity. There is none where messages are put in order.
func (r *router[M]) mailbox(id string) (*entity[M], *actor.Cell[M]) {
	if r.typ.Order != nil {
		return nil, nil
	}
	return r.active.mailbox(id)
}

// known remembers the message types that the protocol has names for: comparing a
// few addresses is quicker than looking one up.
type known [8]atomic.Pointer[byte]

// has compares with the known ones, the first ones first. A nil message has no
// type.
func (k *known) has(t *byte) bool {
	for i := range k {
		if known := k[i].Load(); known == t || known == nil {
			return known != nil
		}
	}
	return false
}

// add keeps the first few types, each at most once.
func (k *known) add(t *byte) {
	for i := range k {
		if k[i].CompareAndSwap(nil, t) || k[i].Load() == t {
			return
		}
	}
}

// typeOf returns the address of the description of m's type.
func typeOf[M any](m M) *byte {
	t := reflect.TypeOf(m) // an interface, whose second word is the address
	return (*[2]*byte)(unsafe.Pointer(&t))[1]
}

// slotOf finds the slot of an entity's shard.
func (r *router[M]) slotOf(id string) (*slot[M], error) {
	if err := CheckID(id); err != nil {
		return nil, err
	}
	number, err := shardid.Of(r.typ.ShardOf, id, r.typ.Shards)
	if err == nil {
		err = r.typ.memorable(id)
	}
	if err != nil {
		return nil, err
	}
	if s, ok := r.slotNumbered(number); ok {
		return s, nil
	}
	return nil, fmt.Errorf("ShardOf gives %d for %s, with %d shards: %w", number, printable.Quote(id), r.typ.Shards, ErrShardNumber)
}

func (r *router[M]) slotNumbered(number int) (*slot[M], bool) {
	i := number
	if number < 0 {
		i = len(r.slots)/2 - 1 - number
	}
	if i < 0 || i >= len(r.slots) || number >= len(r.slots)/2 {
		return nil, false
	}
	if s := r.slots[i].Load(); s != nil {
		return s, true
	}
	name := placement.ShardText(number)
	h := fnv.New32a()
	h.Write([]byte(name))
	s := &slot[M]{r: r, shard: name, number: number, lane: r.port.Lane(h.Sum32())}
	s.keeps = s.staysLocked
	r.slots[i].CompareAndSwap(nil, s)
	return r.slots[i].Load(), true
}

// slotNamed finds a slot by the text that travels.
func (r *router[M]) slotNamed(shard string) (*slot[M], bool) {
	number, ok := shardid.Parse(shard, r.typ.Shards)
	if !ok {
		return nil, false
	}
	return r.slotNumbered(number)
}

// allSlots yields the slots that are in use, by number, negative ones last.
func (r *router[M]) allSlots() iter.Seq[*slot[M]] {
	return func(yield func(*slot[M]) bool) {
		for i := range r.slots {
			if s := r.slots[i].Load(); s != nil && !yield(s) {
				return
			}
		}
	}
}

func (r *router[M]) frame() *[]byte {
	if b, ok := r.frames.Get().(*[]byte); ok {
		return b
	}
	return new([]byte)
}

// putFrame keeps a buffer for the next frame, unless one big message made it big.
func (r *router[M]) putFrame(b *[]byte) {
	const big = 64 << 10
	if cap(*b) <= big {
		r.frames.Put(b)
	}
}

// end stops everything at once when the node ends, by whatever way: nothing is
// accepted any more, entities stop after the current message, and what waits is
// dropped. It returns when the control loop has ended. The port stays open: a
// coordinator that hears that it is not takes it that nothing runs here.
func (r *router[M]) end() {
	r.ended.Store(true)
	r.control.Stop()
	busy := false
	for s := range r.allSlots() {
		s.end(false)
		busy = !s.abandon() || busy
	}
	r.authority.End(busy)
	if !busy {
		r.port.Retire() // no handoff has to wait until this node is removed
	}
	r.rememberer.Close()
	r.warnings.Flush()
}

// Home lets asks reuse the promise pool of the node's actor system.
func (r *router[M]) Home() actor.Home { return r.node.Home() }

// DeliverWait implements TellWait. It waits on the mailbox, the budget or the retry timer,
// whichever refused, and then routes the message again, since the entity may have moved.
func (r *router[M]) DeliverWait(ctx context.Context, id string, m M) error {
	sending, ok := ctx.(intercepted)
	if !ok && r.chain != nil {
		return r.intercept(ctx, id, m, r.DeliverWait)
	}
	err := r.Deliver(ctx, id, m)
	for errors.Is(err, actor.ErrFull) {
		if ctx.Err() != nil {
			return fmt.Errorf("%w: %w", err, ctx.Err())
		}
		if _, cell := r.mailbox(id); cell != nil && r.sizeOf(m) < largeMessage && sending.metadata == "" {
			if err = r.deliverWait(ctx, cell, id, m); !errors.Is(err, actor.ErrStopped) {
				return r.refuse(id, err)
			}
			err = r.Deliver(ctx, id, m)
		} else {
			err = r.deliverInLine(ctx, id, m, err)
		}
	}
	return err
}

// deliverInLine waits once for what the last attempt failed by, and tries again.
func (r *router[M]) deliverInLine(ctx context.Context, id string, m M, failed error) error {
	line := &r.blocked
	if full := (*FullError)(nil); errors.As(failed, &full) {
		line = &r.budget.Waiters
	}
	p := line.Join(r.budget.KeyOf(id))
	err := r.Deliver(ctx, id, m) // what it waits for may have come before it was in line
	if errors.Is(err, actor.ErrFull) {
		if line == &r.blocked {
			r.control.Retry()
		}
		select {
		case <-p.Woken:
		case <-r.control.Stopped():
		case <-ctx.Done():
		}
		err = r.Deliver(ctx, id, m)
	}
	if line.Leave(p) && !errors.Is(err, actor.ErrFull) {
		line.Wake(1) // perhaps there was more, or nothing was taken
	}
	return err
}

// deliverWait waits for room in a mailbox.
func (r *router[M]) deliverWait(ctx context.Context, cell *actor.Cell[M], id string, m M) error {
	if r.roundtrip {
		var err error
		if m, err = r.typ.Protocol.RoundtripChecked(m, r.node.CheckSize); err != nil {
			return err
		}
	}
	return cell.DeliverWait(ctx, id, m)
}

// largeMessage is the size from which a message is charged to the budget even in a local mailbox.
const largeMessage = 4 << 10

// charge reserves buffer capacity for p, or returns a [FullError].
func (r *router[M]) charge(p message[M]) error {
	switch r.budget.Take(p.id, p.size) {
	case budget.Granted:
		return nil
	case budget.TooManyBytes:
		return &FullError{To: r.Describe(p.id), Limit: r.typ.Buffer, Bytes: r.typ.BufferBytes, Setting: "Type.BufferBytes of " + r.typ.Name}
	default:
		return &FullError{To: r.Describe(p.id), Limit: r.typ.Buffer, Setting: "Type.Buffer of " + r.typ.Name}
	}
}

func (r *router[M]) refund(p message[M]) { r.budget.Give(p.id, p.size) }

// enqueue adds p to q if there is capacity.
func (r *router[M]) enqueue(q *queue[M], p message[M]) error {
	err := r.charge(p)
	if err == nil {
		q.push(p)
	}
	return err
}

// enqueueOrDrop is enqueue for a message that can no longer be refused.
func (r *router[M]) enqueueOrDrop(q *queue[M], p message[M]) {
	if err := r.enqueue(q, p); err != nil {
		r.drop(p, DropFull, err)
	}
}

// overdraw charges a message that counts against its sender's budget too. Refusing it would block
// that sender's messages to the whole shard, so the limit is what all members can have sent.
func (r *router[M]) overdraw(id string, size int) bool {
	if r.budget.Len()/r.typ.Buffer >= 2*max(r.members(), 1) {
		return r.budget.Take(id, size) == budget.Granted
	}
	r.budget.Force(id, size)
	return true
}

// checkSize refuses a message of size encoded bytes that could never be sent or buffered.
func (r *router[M]) checkSize(id string, size int) error {
	if limit := r.maxMessage - len(id); size > limit {
		return &transport.TooLargeError{Size: size, Limit: limit, Setting: "troupe.Config.MaxFrame, Type.BufferBytes"}
	}
	return nil
}

// encode encodes p, checks its size and records it. p must not be charged yet.
func (r *router[M]) encode(p *message[M]) error {
	if err := p.encode(r.typ.Protocol); err != nil {
		return err
	}
	p.size = len(p.payload) + len(p.id)
	return r.checkSize(p.id, len(p.payload))
}

// drop releases an accepted message: it is counted and logged here, its asker
// is told why, and the node's actor system makes it a dead letter. An ask that its
// asker has cancelled is not logged: watches and connections do that in each move.
func (r *router[M]) drop(p message[M], why Drop, err error) {
	if p.abandoned(why, err) {
		return
	}
	if p.receipt != nil {
		r.acks.add(p.receipt)
	}
	r.drops.Add(why)
	cancelled := why == DropExpired && p.cancelled(time.Now())
	if !cancelled && !r.dispensable(p.content()) {
		r.warnings.Warn("message dropped", string(why), slog.String("to", r.Describe(p.id)), slog.Any("error", err))
	}
	if !why.sent() && (p.receipt == nil || !p.receipt.repeat) && !actor.Track(p.m).Started() {
		err = actor.Fated(err, actor.NotHandled)
	}
	_ = p.encode(r.typ.Protocol) // only to find the asker; one whose request cannot travel gets no more than ErrNoReply
	if p.encoding != nil && p.pending != nil {
		p.pending.Reject(r.refuse(p.id, err))
	}
	r.node.Home().System().Drop(actor.DeadLetter{To: r.Describe(p.id), Message: p.content(), Reason: actor.Reason(why)})
}

// dropUnsent drops what a link will never take; nil means that it was sent.
func (r *router[M]) dropUnsent(p message[M], err error) {
	if err != nil {
		r.drop(p, DropUnsent, err)
	}
}

// dropAll empties a queue.
func (r *router[M]) dropAll(q *queue[M], why Drop, err error) {
	for q.len() > 0 {
		r.refund(*q.first())
		r.drop(q.pop(), why, err)
	}
}

// refuse wraps a non-nil error for the sender. A full lane counts as actor.ErrFull.
func (r *router[M]) refuse(id string, err error) error {
	if err == nil {
		return nil
	}
	return remote.TellError(r.Describe(id), err)
}
