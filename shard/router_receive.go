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
func (r *router) Receive(from troupe.ID, _ transport.Lane, frame []byte) {
	<-r.ready
	if len(frame) > 0 && frame[0] == envelope.Control {
		if r.forwarder == nil { // a forwarder's routes are stale on purpose
			r.control.Receive(from, frame[1:])
		}
		return
	}
	if len(frame) > 0 && frame[0] == envelope.Confirm {
		if all, err := window.DecodeConfirmations(frame[1:]); err != nil {
			r.discard(from, DropControl, err)
		} else {
			r.receiveAcks(from, all)
		}
		return
	}
	e, payload, err := envelope.Parse(frame)
	if err == nil {
		err = r.dispatch(from, e, payload, frame)
	}
	if err != nil {
		r.discard(from, DropEnvelope, err)
	}
}

// dispatch gives a frame to its shard. An error means that the frame is malformed.
func (r *router) dispatch(from troupe.ID, e envelope.Header, payload, frame []byte) error {
	switch s, ok := r.slotNumbered(int(e.Shard)); {
	case !ok:
		r.reject(from, e, DropDisagree, fmt.Errorf("shard %d of %d: %w", e.Shard, r.typ.Shards, ErrDisagree))
	case e.Kind == envelope.Message, e.Kind == envelope.Relayed:
		r.receiveMessage(from, s, e, payload, r.tags.take(from, e.Shard, frame))
	case e.Kind == envelope.Redirect:
		r.node.Redirect(e.Correlation, e.Node)
	case e.Kind == envelope.Marker:
		r.control.Mark(region.Marked{From: from, Shard: s.shard, Epoch: e.Epoch})
	case e.Kind == envelope.Question, e.Kind == envelope.ProxyQuestion:
		return s.answerQuestion(from, e, payload)
	case e.Kind == envelope.Queued, e.Kind == envelope.Running, e.Kind == envelope.Cancel:
		return s.receiveStatus(from, e.Kind, payload)
	case e.Kind == envelope.EntrustAck:
		if t := r.transfer.Load(); t != nil {
			t.Acknowledged(from, e.Correlation)
		}
	case e.Custodial():
		return s.receiveCustody(from, e, payload)
	case e.Kind == envelope.CarryDone:
		heirs, err := window.DecodeHeirs(payload) // without them, the senders redeliver
		s.inherit(e.Epoch, heirs)
		r.control.Mark(region.CarryDone{From: from, Shard: s.shard, Epoch: e.Epoch})
		return err
	default:
		return fmt.Errorf("frame of kind %d: %w", e.Kind, ErrEnvelope)
	}
	return nil
}

// NoPort hears that a node has not joined the type.
func (r *router) NoPort(from troupe.ID) { r.control.NoPort(from) }

func (r *router) receiveMessage(from troupe.ID, s *slot, e envelope.Header, payload []byte, t *tag) {
	p := &message{tag: t, id: e.ID, hops: e.Hops, size: len(payload)}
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
		p.body, err = r.shell.decode(payload, reply)
	}
	if err != nil {
		p.body, p.unread = r.shell.zero(), &Unread{From: from, Message: slices.Clone(payload), Err: err}
	}
	if p.ask != nil {
		p.ask.tracker = p.body.tracker()
	}
	if e.Flags&envelope.FlagEntity != 0 {
		p.body.tracker().SetManagedAsker()
	}
	if e.Flags&envelope.FlagStarted != 0 {
		p.body.tracker().Advance(actor.StageRunning)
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

// reject discards a message, and tells its asker if it has one.
func (r *router) reject(from troupe.ID, e envelope.Header, why Drop, err error) {
	r.discard(from, why, err)
	if (e.Kind == envelope.Message || e.Kind == envelope.Relayed) && e.Correlation != 0 {
		_ = r.node.Replier(e.Asker(from), e.Correlation).Fail(actor.Fated(err, actor.NotHandled)) // the asker's own deadline covers a reply that cannot be sent
	}
}

func (r *router) discard(from troupe.ID, why Drop, err error) {
	r.drops.Add(why)
	r.warnings.Warn("received message dropped", string(why), slog.Any("from", from), slog.Any("error", err))
}

// dropUnread drops an undecodable message and acknowledges it, so that later ones can proceed.
func (r *router) dropUnread(p *message) {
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
	r.deadLetter(p, why)
}

// FlushAcks sends the pending acknowledgements. The caller must hold no slot's lock.
func (r *router) FlushAcks() {
	r.acks.settling.Lock()
	defer r.acks.settling.Unlock()
	r.acks.called.Store(false)
	var dirty []*inbound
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
func (r *router) sendAcks(to troupe.ID, all []window.Confirmation) {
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
func (r *router) members() int {
	v := r.control.View()
	if v == nil {
		return 0
	}
	return len(v.Members)
}

// member reports whether a node is a member, as far as this one knows.
func (r *router) member(id troupe.ID) bool {
	v := r.control.View()
	if v == nil {
		return false
	}
	_, ok := v.Member(id)
	return ok
}

// receiveAcks applies an owner's acknowledgements. The caller must hold no slot's lock.
func (r *router) receiveAcks(from troupe.ID, all []window.Confirmation) {
	now := time.Now()
	for _, c := range all {
		if s, ok := r.slotNumbered(int(c.Shard)); ok {
			s.acknowledged(from, c, now)
		}
	}
}

// beat looks after all that is kept here. What is added meanwhile is looked after
// the next time.
func (r *router) beat(now time.Time) {
	r.beating.Store(false)
	for s := range r.lockedSlots {
		if again := s.beatLocked(now); again {
			r.beating.Store(true)
		}
	}
}
