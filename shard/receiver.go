package shard

import (
	"fmt"
	"slices"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/basics/actorhook"
	"github.com/troupe-go/troupe/internal/basics/askstate"
	"github.com/troupe-go/troupe/internal/cluster/peerlink"
	"github.com/troupe-go/troupe/internal/cluster/window"
	"github.com/troupe-go/troupe/shard/internal/control"
	"github.com/troupe-go/troupe/shard/internal/envelope"
	"github.com/troupe-go/troupe/shard/internal/region"
	"github.com/troupe-go/troupe/wire"
)

// How many nodes may pass a message on before it is given up.
const maxHops = 3

// A receiver handles the type's port. It decodes frames, and passes them to the part that they concern.
type receiver struct {
	r     *router
	ready chan struct{} // closed when router.port is set: frames may come before
}

// Receive takes what other nodes send to the type's port, on the link's
// goroutine: messages go straight to their shard, the rest to the control loop.
// When the loop is busy a marker waits, which slows that lane of that peer; the
// control lane never waits.
func (rx *receiver) Receive(from troupe.ID, _ peerlink.Lane, frame []byte) {
	<-rx.ready
	if len(frame) > 0 && frame[0] == envelope.Control {
		if rx.r.locator == nil {
			rx.r.control.Receive(from, frame[1:])
		} else {
			rx.r.locator.receive(from, frame[1:])
		}
		return
	}
	if len(frame) > 0 && frame[0] == envelope.Confirm {
		if all, err := window.DecodeConfirmations(frame[1:]); err != nil {
			rx.r.discard(from, control.DropControl, err)
		} else {
			rx.r.acks.receive(from, all)
		}
		return
	}
	e, payload, err := envelope.Parse(frame)
	if err == nil {
		err = rx.dispatch(from, e, payload, frame)
	}
	if err != nil {
		rx.r.discard(from, control.DropEnvelope, err)
	}
}

// dispatch gives a frame to its shard. An error means that the frame is malformed.
func (rx *receiver) dispatch(from troupe.ID, e envelope.Header, payload, frame []byte) error {
	switch s, ok := rx.r.slots.numbered(int(e.Shard)); {
	case !ok:
		rx.reject(from, e, DropDisagree, fmt.Errorf("shard %d of %d: %w", e.Shard, rx.r.typ.Shards, ErrDisagree))
	case e.Kind == envelope.Message, e.Kind == envelope.Relayed:
		rx.receiveMessage(from, s, e, payload, rx.r.tags.take(from, e.Shard, frame))
	case e.Kind == envelope.Redirect:
		rx.r.node.Redirect(e.Correlation, e.Node)
	case e.Kind == envelope.Marker:
		rx.r.control.Mark(region.Marked{From: from, Shard: s.shard, Epoch: e.Epoch})
	case e.Kind == envelope.Question, e.Kind == envelope.ProxyQuestion:
		return s.in.answerQuestion(from, e, payload)
	case e.Kind == envelope.Queued, e.Kind == envelope.Running, e.Kind == envelope.Cancel:
		return s.in.receiveStatus(from, e.Kind, payload)
	case e.Kind == envelope.EntrustAck:
		if t := rx.r.departure.transfer.Load(); t != nil {
			t.Acknowledged(from, e.Correlation)
		}
	case e.Custodial():
		return s.in.receiveCustody(from, e, payload)
	case e.Kind == envelope.CarryDone:
		heirs, err := window.DecodeHeirs(payload) // without them, the senders redeliver
		s.in.inherit(e.Epoch, heirs)
		rx.r.control.Mark(region.BacklogDone{From: from, Shard: s.shard, Epoch: e.Epoch})
		return err
	default:
		return fmt.Errorf("frame of kind %d: %w", e.Kind, ErrEnvelope)
	}
	return nil
}

// NoPort hears that a node has not joined the type.
func (rx *receiver) NoPort(from troupe.ID) { rx.r.control.NoPort(from) }

func (rx *receiver) receiveMessage(from troupe.ID, s *slot, e envelope.Header, payload []byte, t *tag) {
	p := &message{tag: t, id: e.ID, hops: e.Hops, size: len(payload)}
	if e.Remaining > 0 {
		p.deadline = time.Now().Add(e.Remaining)
	}
	var reply wire.Replier
	if e.Correlation != 0 {
		p.ask = &asked{origin: origin{e.Asker(from), e.Correlation}, node: rx.r.node, until: p.deadline, kept: e.Flags&envelope.FlagKept != 0}
		p.ask.status = e.Flags&envelope.FlagStatus != 0
		p.origin, reply = &p.ask.origin, p.ask
	}
	if rx.r.loads != nil {
		s.meter.bytes.Add(uint64(len(payload)))
	}
	err := s.belongs(e.ID)
	if err == nil {
		p.body, err = rx.r.shell.decode(payload, reply)
	}
	if err != nil {
		p.body, p.unread = rx.r.shell.zero(), &Unread{From: from, Message: slices.Clone(payload), Err: err}
	}
	if p.ask != nil {
		p.ask.tracker = p.body.tracker()
	}
	if e.Flags&envelope.FlagEntity != 0 {
		p.body.tracker().SetManagedAsker()
	}
	if e.Flags&envelope.FlagStarted != 0 {
		p.body.tracker().Advance(askstate.StageRunning)
	}
	switch {
	case e.Flags&envelope.FlagCarried != 0 && e.Sender.IsZero():
		rx.reject(from, e, DropMessage, ErrEnvelope)
	case e.Flags&envelope.FlagKept != 0:
		s.in.arriveKept(from, e, p)
	case p.unread != nil:
		rx.r.dropUnread(p)
	default:
		s.in.arrive(from, e, p)
	}
}

// reject discards a message, and tells its asker if it has one.
func (rx *receiver) reject(from troupe.ID, e envelope.Header, why Drop, err error) {
	rx.r.discard(from, why, err)
	if (e.Kind == envelope.Message || e.Kind == envelope.Relayed) && e.Correlation != 0 {
		_ = rx.r.node.Replier(e.Asker(from), e.Correlation).Fail(actorhook.Fated(err, actor.NotHandled)) // the asker's own deadline covers a reply that cannot be sent
	}
}
