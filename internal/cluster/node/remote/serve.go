package remote

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/basics/actorhook"
	"github.com/troupe-go/troupe/internal/basics/askstate"
	"github.com/troupe-go/troupe/internal/basics/fields"
	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/internal/cluster/call"
	"github.com/troupe-go/troupe/internal/cluster/channel"
	"github.com/troupe-go/troupe/internal/cluster/node"
	"github.com/troupe-go/troupe/internal/cluster/node/mux"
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
	n.served.set(name, receiver{ref, func(payload []byte, r *replier) error {
		if r == nil {
			m, err := p.Decode(payload, nil)
			if err != nil {
				return err
			}
			return ref.Tell(context.Background(), m)
		}
		m, err := p.Decode(payload, r)
		if err != nil {
			return err
		}
		r.Tracker, err = actorhook.TellTracked(context.Background(), ref, m)
		n.follow(r, label)
		return err
	}})
	return nil
}

// Remote implements troupe.Remote.
func Remote[M any](n *Service, at member.ID, name string, p *wire.Protocol[M]) actor.Ref[M] {
	return actor.NewRef[M](door[M]{n, at, p}, name)
}

const maxServedName = 255

// A door leads to the actors that are served at one node.
type door[M any] struct {
	service  *Service
	at       member.ID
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
	b := mux.Frames.Get().(*[]byte)
	defer mux.PutFrame(b)
	payload, pending, err := d.protocol.Append((*b)[:0], m)
	*b = payload
	if err == nil {
		err = d.service.request(d.at, name, payload, pending)
	}
	if err != nil {
		return &notSent{d.at, name, err}
	}
	return nil
}

// roomPoll is the interval at which DeliverWait tries a full channel again.
const roomPoll = 2 * time.Millisecond

// DeliverWait waits for room in the channel.
func (d door[M]) DeliverWait(ctx context.Context, name string, m M) error {
	for {
		err := d.Deliver(ctx, name, m)
		if !errors.Is(err, transport.ErrFull) {
			return err
		}
		if !wake.Sleep(ctx, roomPoll) {
			return fmt.Errorf("%w: %w", err, ctx.Err())
		}
	}
}

// kindRequest is a message for a served actor. Its token is zero for a tell. Its body is the actor's
// name, the time that the asker has left in microseconds or zero, and the message.
const kindRequest = call.FirstOwn

// request sends an encoded message. pending is nil for a tell.
func (n *Service) request(to member.ID, name string, payload []byte, pending wire.Pending) error {
	if err := n.sender.CheckSize(len(name) + len(payload)); err != nil {
		return err
	}
	var correlation uint64
	var left time.Duration
	if pending != nil {
		correlation = n.Expect(to, pending)
		if deadline, ok := pending.Deadline(); ok {
			left = max(time.Until(deadline), time.Microsecond)
		}
	}
	var space [64]byte
	head := fields.AppendShortText(call.AppendHeader(space[:0], kindRequest, correlation), name)
	head = binary.AppendUvarint(head, uint64(left.Microseconds()))
	err := n.links.Link(to).OfferFixed(uint64(fields.Hash(name)), head, payload)
	if err != nil && pending != nil {
		n.replies.take(correlation)
	}
	return err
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

// A receiver decodes what came for one served actor and tells it.
type receiver struct {
	ref  any                                    // an actor.Ref
	tell func(payload []byte, r *replier) error // r is nil for a tell
}

// served is the table of actors that other nodes can reach by name: read on
// every message, written rarely.
type served struct {
	mu sync.Mutex // serialises writers
	by atomic.Pointer[map[string]receiver]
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

// maxLeft is a time limit that is as good as none, and cannot overflow.
const maxLeft = 365 * 24 * time.Hour

// serve gives a request to its actor. waited is how long the channel has delayed it.
func (n *Service) serve(from *channel.Channel, correlation uint64, body []byte, waited time.Duration) {
	in := fields.Reader{Data: body}
	name := in.Take(int(in.Fixed(1)))
	left := time.Duration(min(in.Uint(), uint64(maxLeft.Microseconds()))) * time.Microsecond
	if in.Err != nil {
		n.Drops.Add(node.DropBadEnvelope)
		return
	}
	var r *replier
	if correlation != 0 {
		r = &replier{sender: &n.sender, Ask: call.Ask{From: from, Token: correlation}}
	}
	if r != nil && left > 0 {
		r.deadline = time.Now().Add(left - waited)
	}
	to, ok := n.served.find(name)
	if !ok {
		n.refuse(r, node.DropNoActor, fmt.Errorf("%q at %s: %w", name, n.Self, ErrNotServed))
		return
	}
	if err := to.tell(in.Data, r); err != nil {
		n.refuse(r, node.DropRefused, err)
	}
}

// follow has the stage of a served actor's ask reported, and the actor watched.
func (n *Service) follow(r *replier, label string) {
	if !r.Tracker.IsZero() {
		n.follower.Follow(&r.Ask)
		n.watch(label, r.Tracker)
	}
}

// refuse counts a message that nobody handles, and tells its asker, if there is one.
func (n *Service) refuse(r *replier, why string, err error) {
	n.Drops.Add(why)
	if r != nil {
		_ = r.Fail(actorhook.Fated(err, actor.NotHandled)) // it never fails
	}
}
