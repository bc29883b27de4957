package shard

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/cluster/window"
	"github.com/troupe-go/troupe/shard/internal/envelope"
	"github.com/troupe-go/troupe/shard/internal/region"
	"github.com/troupe-go/troupe/transport"
	"github.com/troupe-go/troupe/wire"
)

// How many nodes may pass a message on before it is given up.
const maxHops = 3

// Receive takes what other nodes send to the type's port, on the link's
// goroutine: messages go straight to their shard, the rest to the control loop.
// When the loop is busy a marker waits, which slows that lane of that peer; the
// control lane never waits.
func (r *router[M]) Receive(from troupe.ID, _ transport.Lane, frame []byte) {
	<-r.ready
	if len(frame) > 0 && frame[0] == envelope.Control {
		r.control.Receive(from, frame[1:])
		return
	}
	if len(frame) > 0 && frame[0] == envelope.Confirm {
		r.receiveConfirmations(from, frame[1:])
		return
	}
	e, payload, err := envelope.Parse(frame)
	if err != nil {
		r.discard(from, DropEnvelope, err)
		return
	}
	s, ok := r.slotNumbered(int(e.Shard))
	switch {
	case !ok:
		r.reject(from, e, DropDisagree, fmt.Errorf("shard %d of %d: %w", e.Shard, r.typ.Shards, ErrDisagree))
	case e.Kind == envelope.Message, e.Kind == envelope.Relayed:
		r.receiveMessage(from, s, e, payload, r.tags.take(from, e.Shard, frame))
	case e.Kind == envelope.Redirect:
		r.node.Redirect(e.Correlation, e.Node)
	case e.Kind == envelope.Marker:
		r.control.Mark(region.Marked{From: from, Shard: s.shard, Epoch: e.Epoch})
	case e.Kind == envelope.Question:
		r.receiveQuestion(from, s, e, payload)
	case e.Kind == envelope.Queued, e.Kind == envelope.Running, e.Kind == envelope.Cancel:
		s.receiveStatus(from, e.Kind, payload)
	case e.Kind == envelope.EntrustAck:
		if t := r.transfer.Load(); t != nil {
			t.Acknowledged(from, e.Correlation)
		}
	case e.Custodial():
		if err := s.receiveCustody(from, e, payload); err != nil {
			r.discard(from, DropEnvelope, err)
		}
	case e.Kind == envelope.CarryDone:
		r.receiveHeirs(from, s, e, payload)
		r.control.Mark(region.CarryDone{From: from, Shard: s.shard, Epoch: e.Epoch})
	default:
		r.discard(from, DropEnvelope, fmt.Errorf("frame of kind %d: %w", e.Kind, ErrEnvelope))
	}
}

// NoPort hears that a node has not joined the type.
func (r *router[M]) NoPort(from troupe.ID) { r.control.NoPort(from) }

func (r *router[M]) receiveMessage(from troupe.ID, s *slot[M], e envelope.Header, payload []byte, t *tag) {
	p := message[M]{tag: t, id: e.ID, hops: e.Hops, size: len(payload)}
	if e.Remaining > 0 {
		p.deadline = time.Now().Add(e.Remaining)
	}
	var reply wire.Replier
	if e.Correlation != 0 {
		p.ask = &asked{origin: origin{e.Asker(from), e.Correlation}, node: r.node, until: p.deadline, kept: e.Flags&envelope.FlagKept != 0}
		p.ask.status = e.Flags&envelope.FlagStatus != 0
		p.origin, reply = &p.ask.origin, p.ask
	}
	if r.loads != nil {
		s.meter.bytes.Add(uint64(len(payload)))
	}
	err := s.belongs(e.ID)
	if err == nil {
		p.m, err = r.typ.Protocol.Decode(payload, reply)
	}
	if err != nil {
		p.unread = &Unread{From: from, Message: slices.Clone(payload), Err: err}
	}
	if e.Flags&envelope.FlagEntity != 0 {
		actor.Track(p.m).SetManagedAsker()
	}
	if e.Flags&envelope.FlagStarted != 0 {
		actor.Track(p.m).Advance(actor.StageRunning)
	}
	switch {
	case e.Flags&envelope.FlagCarried != 0 && e.Sender.IsZero():
		r.reject(from, e, DropMessage, ErrEnvelope)
	case e.Flags&envelope.FlagKept != 0:
		s.arriveKept(from, e, p)
	case p.unread != nil:
		r.dropUnread(p)
	default:
		s.arrive(from, e, p)
	}
}

func (r *router[M]) receiveConfirmations(from troupe.ID, body []byte) {
	all, err := window.DecodeConfirmations(body)
	if err != nil {
		r.discard(from, DropControl, err)
		return
	}
	r.receiveAcks(from, all)
}

func (r *router[M]) receiveQuestion(from troupe.ID, s *slot[M], e envelope.Header, body []byte) {
	q, err := window.DecodeQuestion(body)
	if err != nil {
		r.discard(from, DropEnvelope, err)
		return
	}
	s.asked(from, e.Epoch, q)
}

func (r *router[M]) receiveHeirs(from troupe.ID, s *slot[M], e envelope.Header, body []byte) {
	heirs, err := window.DecodeHeirs(body)
	if err != nil { // the senders send again what they keep
		r.discard(from, DropEnvelope, err)
	}
	s.inherit(e.Epoch, heirs)
}

// reject discards a message, and tells its asker if it has one.
func (r *router[M]) reject(from troupe.ID, e envelope.Header, why Drop, err error) {
	r.discard(from, why, err)
	if (e.Kind == envelope.Message || e.Kind == envelope.Relayed) && e.Correlation != 0 {
		_ = r.node.Replier(e.Asker(from), e.Correlation).Fail(actor.Fated(err, actor.NotHandled)) // the asker's own deadline covers a reply that cannot be sent
	}
}

func (r *router[M]) discard(from troupe.ID, why Drop, err error) {
	r.drops.Add(why)
	r.warnings.Warn("received message dropped", string(why), slog.Any("from", from), slog.Any("error", err))
}

// dropUnread drops an undecodable message and acknowledges it, so that later ones can proceed.
func (r *router[M]) dropUnread(p message[M]) {
	why, err := DropMessage, p.unread.Err
	if errors.Is(err, ErrDisagree) {
		why = DropDisagree
	}
	r.discard(p.unread.From, why, err)
	if p.receipt == nil || !p.receipt.repeat {
		err = actor.Fated(err, actor.NotHandled)
	}
	if p.ask != nil {
		_ = p.ask.Fail(err) // which counts what the link does not take
	}
	if p.receipt != nil {
		r.acks.add(p.receipt)
	}
	r.node.Home().System().Drop(actor.DeadLetter{To: r.Describe(p.id), Message: *p.unread, Reason: actor.Reason(why)})
}

// FlushAcks sends the pending acknowledgements. The caller must hold no slot's lock.
func (r *router[M]) FlushAcks() {
	r.acks.settling.Lock()
	defer r.acks.settling.Unlock()
	r.acks.called.Store(false)
	var dirty []*inbound[M]
	list := r.acks.take()
	for _, t := range list {
		if len(t.from.done)+len(t.from.answered) == 0 {
			dirty = append(dirty, t.from)
		}
		if t.ask != nil && t.ask.answered.Load() { // the sender has its answer, and need not be told
			t.from.answered = append(t.from.answered, answer{t.number, t.ask})
		} else {
			t.from.done = append(t.from.done, t.number)
		}
	}
	clear(list)
	// Confirmations to one node go together, in the order of its first.
	by := map[troupe.ID][]window.Confirmation{}
	r.acks.ranges = r.acks.ranges[:0]
	var senders []troupe.ID
	for _, from := range dirty {
		var c window.Confirmation
		if c, r.acks.ranges = from.confirmation(r.acks.ranges); len(c.Done) == 0 {
			continue
		}
		if _, ok := by[from.sender]; !ok {
			senders = append(senders, from.sender)
		}
		by[from.sender] = append(by[from.sender], c)
	}
	for _, id := range senders {
		r.sendAcks(id, by[id])
	}
}

// sendAcks sends acknowledgements. The sender recovers lost ones by asking.
func (r *router[M]) sendAcks(to troupe.ID, all []window.Confirmation) {
	if to == r.self {
		r.receiveAcks(to, all)
		return
	}
	for part := range slices.Chunk(all, maxConfirmations) {
		frame := window.AppendConfirmations([]byte{envelope.Confirm}, part)
		if err := r.port.Send(to, transport.Control, frame); err != nil {
			r.drops.Add(DropConfirm)
		}
	}
}

// members is how many there are, as far as this node knows.
func (r *router[M]) members() int {
	v := r.control.View()
	if v == nil {
		return 0
	}
	return len(v.Members)
}

// member reports whether a node is a member, as far as this one knows.
func (r *router[M]) member(id troupe.ID) bool {
	v := r.control.View()
	if v == nil {
		return false
	}
	_, ok := v.Member(id)
	return ok
}

// receiveAcks applies an owner's acknowledgements. The caller must hold no slot's lock.
func (r *router[M]) receiveAcks(from troupe.ID, all []window.Confirmation) {
	now := time.Now()
	for _, c := range all {
		if s, ok := r.slotNumbered(int(c.Shard)); ok {
			s.acknowledged(from, c, now)
		}
	}
}

// keepBeating sees to it that what is kept is looked after.
func (r *router[M]) keepBeating() {
	if !r.beating.Load() && r.beating.CompareAndSwap(false, true) {
		r.control.Wake()
	}
}

// beat looks after all that is kept here. What is added meanwhile is looked after
// the next time.
func (r *router[M]) beat(now time.Time) {
	r.beating.Store(false)
	for s := range r.allSlots() {
		if s.beat(now) {
			r.beating.Store(true)
		}
	}
}
