package remote

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"sync"
	"sync/atomic"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/basics/actorhook"
	"github.com/troupe-go/troupe/internal/basics/askstate"
	"github.com/troupe-go/troupe/internal/basics/fields"
	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/cluster/node"
	"github.com/troupe-go/troupe/internal/cluster/node/mux"
	"github.com/troupe-go/troupe/internal/cluster/peerlink"
	"github.com/troupe-go/troupe/transport"
	"github.com/troupe-go/troupe/wire"
)

// ErrNotServed is documented in package troupe.
const ErrNotServed = actor.Error("troupe: no actor is served under this name")

// Serve implements troupe.Serve.
func Serve[M any](n *Service, name string, ref actor.Ref[M], p *wire.Protocol[M]) error {
	if name == "" || len(name) > maxServedName {
		return fmt.Errorf("serve %q: a name has 1 to %d bytes", name, maxServedName)
	}
	label := fmt.Sprintf("served actor %q", name)
	n.served.set(name, receiver{ref, func(payload []byte, r wire.Replier) error {
		m, err := p.Decode(payload, r)
		if err != nil {
			return err
		}
		ask, asked := r.(replier)
		if !asked {
			return ref.Tell(context.Background(), m)
		}
		tracker, err := actorhook.TellTracked(context.Background(), ref, m)
		n.inbound.add(ask.asker, inboundAsk{correlation: ask.correlation, tracker: tracker, served: label})
		return err
	}})
	return nil
}

// Remote implements troupe.Remote.
func Remote[M any](n *Service, at member.ID, name string, p *wire.Protocol[M]) actor.Ref[M] {
	return actor.NewRef[M](door[M]{n, at, n.servedPort.Lane(fields.Hash(name)), p}, name)
}

const maxServedName = 255

// remote is the door of the actors that are served at one node, those whose
// names share a lane.
type door[M any] struct {
	service  *Service
	at       member.ID
	lane     peerlink.Lane
	protocol *wire.Protocol[M]
}

func (d door[M]) Describe(name string) string { return d.at.String() + "/" + name }

// Home makes the door a Host, so that asks reuse memory of the node's actor system.
func (d door[M]) Home() actor.Home { return d.service.home }

// Stage explains a timeout.
func (d door[M]) Stage(_ string, recorded askstate.Stage) askstate.Stage {
	return d.service.AskStage(d.at, recorded)
}

// Local returns the actor if this node serves it, so that Ask can refuse an ask to itself.
func (d door[M]) Local(name string) (actor.Ref[M], bool) {
	if d.at != d.service.Self {
		return actor.Ref[M]{}, false
	}
	found, _ := d.service.served.find([]byte(name))
	ref, ok := found.ref.(actor.Ref[M])
	return ref, ok
}

func (d door[M]) Deliver(_ context.Context, name string, m M) error {
	return d.deliver(name, m, d.service.servedPort.SendFrame)
}

// DeliverWait waits for room in the lane.
func (d door[M]) DeliverWait(ctx context.Context, name string, m M) error {
	return d.deliver(name, m, func(to member.ID, lane peerlink.Lane, frame []byte) error {
		return d.service.servedPort.SendFrameWait(ctx, to, lane, frame)
	})
}

// deliver sends an envelope: name, correlation id (0 for a tell), message.
func (d door[M]) deliver(name string, m M, send func(member.ID, peerlink.Lane, []byte) error) error {
	b := mux.Frames.Get().(*[]byte)
	defer mux.PutFrame(b)
	head := appendServedName(d.service.servedPort.Header((*b)[:0]), name)
	frame, pending, err := d.protocol.Append(append(head, 0, 0, 0, 0, 0, 0, 0, 0), m)
	*b = frame
	if err != nil {
		return &notSent{d.at, name, err}
	}
	var correlation uint64
	if pending != nil {
		correlation = d.service.Expect(d.at, pending)
		binary.BigEndian.PutUint64(frame[len(head):], correlation)
	}
	if err := send(d.at, d.lane, frame); err != nil {
		if pending != nil {
			d.service.replies.take(correlation)
		}
		return &notSent{d.at, name, err}
	}
	return nil
}

// notSent says which tell was refused. It is formatted only when somebody reads
// it, because a full lane refuses often.
type notSent struct {
	at   member.ID
	name string
	err  error
}

func (e *notSent) Error() string { return fmt.Sprintf("tell %s/%s: %v", e.at, e.name, e.err) }

// Unwrap makes a full lane an [actor.ErrFull] too, as a full mailbox is.
func (e *notSent) Unwrap() []error {
	if errors.Is(e.err, transport.ErrFull) {
		return []error{actor.ErrFull, e.err}
	}
	return []error{e.err}
}

func appendServedName(dst []byte, name string) []byte {
	return append(append(dst, byte(len(name))), name...)
}

// A receiver decodes what came for one served actor and tells it.
type receiver struct {
	ref  any // an actor.Ref
	tell func(payload []byte, r wire.Replier) error
}

// served is the table of actors that other nodes can reach by name: read on
// every message, written rarely. It is the handler of its port.
type served struct {
	service *Service
	mu      sync.Mutex // serialises writers
	by      atomic.Pointer[map[string]receiver]
}

func (s *served) set(name string, deliver receiver) {
	s.mu.Lock()
	defer s.mu.Unlock()
	next := maps.Clone(*s.by.Load())
	next[name] = deliver
	s.by.Store(&next)
}

// find takes the name as it came: looking it up makes no string of it.
func (s *served) find(name []byte) (receiver, bool) {
	deliver, ok := (*s.by.Load())[string(name)]
	return deliver, ok
}

func (s *served) Receive(from member.ID, _ peerlink.Lane, payload []byte) {
	name, correlation, body, ok := splitEnvelope(payload)
	if !ok {
		s.service.Drops.Add(node.DropBadEnvelope)
		return
	}
	var r wire.Replier
	if correlation != 0 {
		r = s.service.Replier(from, correlation)
	}
	deliver, ok := s.find(name)
	if !ok {
		s.refuse(r, node.DropNoActor, fmt.Errorf("%q at %s: %w", name, s.service.Self, ErrNotServed))
		return
	}
	if err := deliver.tell(body, r); err != nil {
		s.refuse(r, node.DropRefused, err)
	}
}

// refuse counts a message that nobody handles, and tells its asker, if there is one.
func (s *served) refuse(r wire.Replier, why string, err error) {
	s.service.Drops.Add(why)
	if r != nil {
		_ = r.Fail(actorhook.Fated(err, actor.NotHandled)) // the asker's own deadline covers a reply that cannot be sent
	}
}

func splitEnvelope(p []byte) (name []byte, correlation uint64, body []byte, ok bool) {
	if len(p) < 1 || len(p) < 1+int(p[0])+8 {
		return nil, 0, nil, false
	}
	name, p = p[1:1+int(p[0])], p[1+int(p[0]):]
	return name, binary.BigEndian.Uint64(p), p[8:], true
}
