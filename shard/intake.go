package shard

import (
	"maps"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/cluster/window"
	"github.com/troupe-go/troupe/shard/internal/control"
	"github.com/troupe-go/troupe/shard/internal/envelope"
	"github.com/troupe-go/troupe/shard/internal/protocol"
	"github.com/troupe-go/troupe/shard/internal/region"
)

// An intake takes the frames that other nodes send to one shard, and keeps what it knows of each
// sender. The slot's lock guards it. Methods whose names end in Locked require that lock, and the
// others take it.
type intake struct {
	s       *slot
	senders map[troupe.ID]*inbound // the deduplication state of each
	cached  *inbound               // the last lookup in senders

	arrivals map[troupe.ID]bool // the nodes whose messages were read since the last heartbeat
	latest   troupe.ID          // one of them, or zero
}

// arrivedLocked records that a message from a node was read.
func (in *intake) arrivedLocked(from troupe.ID) {
	if in.latest != from {
		in.latest = from
		setIn(&in.arrivals, from, true)
		in.s.r.schedule(&in.s.r.heartbeats)
	}
}

func (in *intake) inboundLocked(sender troupe.ID) *inbound {
	if from := in.cached; from != nil && from.sender == sender {
		from.used = true
		return from
	}
	from, ok := in.senders[sender]
	if !ok {
		if len(in.senders) >= in.s.r.members() { // so that a first message of each of many costs no look at all others
			in.forgetSendersLocked()
		}
		from = &inbound{s: in.s, sender: sender, member: in.s.r.member(sender)}
		setIn(&in.senders, sender, from)
	}
	in.cached, from.used = from, true
	return from
}

// forgetSendersLocked drops the state of removed senders that have no open messages. It does the same for a node that
// only calls, once that has been silent for longer than it keeps a message.
func (in *intake) forgetSendersLocked() {
	for id, from := range in.senders {
		switch {
		case in.s.r.member(id):
			from.member = true
		case !from.member && from.used:
			from.used = false
			from.keepFor(2 * in.s.r.typ.DeliverWithin)
		case time.Now().After(from.keepUntil) && from.in.Open() <= uint64(len(from.answers)):
			delete(in.senders, id)
		}
	}
}

// arriveKept takes a message from another node that its sender keeps. Whatever is not
// taken here comes again.
func (in *intake) arriveKept(from troupe.ID, e envelope.Header, p *message) {
	in.s.mu.Lock()
	defer in.s.mu.Unlock()
	in.arrivedLocked(from)
	h := in.hostOfLocked(from, e.Epoch)
	if h == nil {
		return
	}
	a := arrival{from, e.Number, e.After, e.Flags&envelope.FlagRepeat != 0, e.Flags&envelope.FlagCarried != 0}
	if a.carried {
		a.sender = e.Sender
		a.repeat = a.repeat || from != h.await // outside a handoff, some host may have handled its redelivery
	}
	switch {
	case h.waited && a.carried && !in.s.r.removed(a.sender):
		in.s.r.drops.Add(control.DropBack) // the start of the backlog may be lost, so its sender redelivers all
		return
	case h.await.IsZero() && a.carried:
		h.inherit(p, a)
		return
	case h.await.IsZero():
		h.take(p, a)
		return
	case a.carried || from == h.await:
		in.s.r.budget.Force(p.id, p.size)
	case !in.s.r.overdraw(p.id, p.size):
		in.s.r.drops.Add(control.DropBack) // its sender asks for it
		return
	}
	p.arrival = new(a)
	h.held.push(*p)
}

// forgetStaleLocked prepares hosting a shard again whose last handoff from here did not finish. What
// this node knows of a sender is outdated if part of its backlog has left, or if another node has
// hosted the shard since. Such senders redeliver. So does this node, whose own part of a backlog is
// discarded without being counted as carried.
func (in *intake) forgetStaleLocked(hostedElsewhere bool) {
	maps.DeleteFunc(in.senders, func(id troupe.ID, from *inbound) bool {
		return hostedElsewhere || from.carried > 0 || id == in.s.r.self
	})
	in.cached = nil
	for _, p := range in.s.route.backlog.takeOut(func(p *message) bool { return p.receipt != nil && in.senders[p.receipt.from.sender] == nil }) {
		in.s.r.refund(&p)
		in.s.r.drops.Add(control.DropBack)
	}
	in.s.route.markBacklogAsRepeated()
}

// hostOfLocked returns the host if it has epoch e. Otherwise it reports the stale route to from.
func (in *intake) hostOfLocked(from troupe.ID, e protocol.Epoch) *host {
	if h := in.s.host; h.serves(e) {
		return h
	}
	in.s.r.control.Note(region.StaleRoute{From: from, Shard: in.s.shard, Epoch: e})
	in.s.r.drops.Add(control.DropBack)
	return nil
}

// inherit takes over what the previous owner knew of its senders.
func (in *intake) inherit(e protocol.Epoch, heirs []window.Heir) {
	in.s.mu.Lock()
	defer in.s.mu.Unlock()
	if in.s.host == nil || in.s.host.epoch != e {
		return
	}
	in.s.host.takeBacklog(heirs)
	for _, h := range heirs {
		in.inboundLocked(h.Sender).in.Inherit(h.Upto, h.Carried)
	}
}

// dedupStateLocked is what the next owner has to know.
func (in *intake) dedupStateLocked() (all []window.Heir) {
	for id, from := range in.senders { // in any order: each is for itself
		if id != in.s.r.self { // its own messages are sent again, not carried
			all = append(all, window.Heir{Sender: id, Upto: from.in.Upto(), Carried: from.carried})
		}
	}
	return all
}

// answerQuestion reports which of a sender's messages were handled, and which are missing. The question
// comes from that sender, or from a node that has custody of its messages.
func (in *intake) answerQuestion(from troupe.ID, e envelope.Header, payload []byte) error {
	q, err := window.DecodeQuestion(payload)
	if err != nil {
		return err
	}
	in.s.mu.Lock()
	defer in.s.mu.Unlock()
	h, c := in.hostOfLocked(from, e.Epoch), window.Confirmation{Shard: e.Shard}
	switch proxy := e.Kind == envelope.ProxyQuestion; {
	case h == nil, proxy && !h.await.IsZero():
	case !h.await.IsZero(): // it does not know yet, so it sends only a heartbeat
		in.s.r.acks.send(from, []window.Confirmation{c})
	case proxy:
		of := in.inboundLocked(e.Node)
		of.keepFor(in.s.r.typ.DeliverWithin)
		c.Done, c.Again = of.in.Asked(q.First, q.Last)
		c.Epoch, e.Kind = h.epoch, envelope.ProxyAnswer
		in.s.sendOrCount(from, window.AppendConfirmations(e.Append(nil), []window.Confirmation{c}), control.DropConfirm)
	default:
		of := in.inboundLocked(from)
		of.forgetAnswers(0, q.First)
		of.answerAgain(q.First, q.Last)
		if c.Done, c.Again = of.in.Asked(q.First, q.Last); c.Again > 0 {
			c.Epoch = h.epoch
		}
		in.s.r.acks.send(from, []window.Confirmation{c})
	}
	return nil
}

// arrive takes a message from another node.
func (in *intake) arrive(from troupe.ID, e envelope.Header, p *message) {
	in.s.mu.Lock()
	defer in.s.mu.Unlock()
	in.arrivedLocked(from)
	if h := in.s.host; h.running() && h.epoch == e.Epoch {
		if h.await.IsZero() || h.await == from {
			h.accept(p)
		} else {
			in.s.r.enqueueOrDrop(&h.held, p)
		}
		return
	}
	in.s.r.control.Note(region.StaleRoute{From: from, Shard: in.s.shard, Epoch: e.Epoch})
	p.hops++
	if p.hops > maxHops {
		in.s.r.drop(p, DropHops, ErrHops)
		return
	}
	in.s.forwardLocked(p)
}

// receiveStatus handles a frame of link.sendStatus.
func (in *intake) receiveStatus(from troupe.ID, kind byte, payload []byte) error {
	numbers, err := window.DecodeNumbers(payload, maxNumbers)
	switch {
	case err != nil:
	case kind == envelope.Cancel:
		for _, n := range numbers {
			if recorded := in.s.r.asks.cancel(askKey{from, in.s.number, n}, in.s.r.typ.Buffer); !recorded {
				in.s.r.drops.Add(control.DropBusy)
			}
		}
	default:
		in.s.mu.Lock()
		defer in.s.mu.Unlock()
		in.s.out.receiveStatus(from, kind, numbers)
	}
	return err
}

// receiveCustody handles a frame to or from a [custody]. It wraps an answer or a message's frame, and
// names the original sender in e.Node.
func (in *intake) receiveCustody(from troupe.ID, e envelope.Header, wrapped []byte) error {
	if e.Kind == envelope.ProxyAnswer {
		all, err := window.DecodeConfirmations(wrapped)
		if len(all) == 1 {
			in.s.mu.Lock()
			defer in.s.mu.Unlock()
			in.s.custody.receive(e.Node, all[0], in.s.route.target, time.Now())
		}
		return err
	}
	switch inner, payload, err := envelope.Parse(wrapped); {
	case err != nil:
		return err
	case inner.Flags&envelope.FlagKept == 0:
		return ErrEnvelope
	case e.Kind == envelope.ProxyMessage:
		in.s.r.receiver.receiveMessage(e.Node, in.s, inner, payload, nil)
	default:
		in.takeCustody(from, e, inner, wrapped)
	}
	return nil
}

// takeCustody holds and acknowledges a leaving node's message, unless this node could not deliver it.
func (in *intake) takeCustody(from troupe.ID, outer, inner envelope.Header, frame []byte) {
	in.s.mu.Lock()
	defer in.s.mu.Unlock()
	if in.s.r.departure.sealed.Load() || in.s.r.ended.Load() || in.s.r.control.Disagrees() {
		return
	}
	if held := in.s.custody.hold(outer.Node, inner, frame, time.Now()); held {
		in.s.requestHomeLocked()
		in.s.r.schedule(&in.s.r.beating)
		ack := envelope.Header{Kind: envelope.EntrustAck, Shard: outer.Shard, Correlation: outer.Correlation}
		_ = in.s.send(from, ack.Append(nil), nil) // the leaving node retries
	}
}
