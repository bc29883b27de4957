package shard

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"sync"
	"time"
	"unsafe"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/intercept"
	"github.com/troupe-go/troupe/internal/basics/actorhook"
	"github.com/troupe-go/troupe/internal/basics/askstate"
	"github.com/troupe-go/troupe/internal/basics/extension"
	"github.com/troupe-go/troupe/internal/basics/layout"
	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/wire"
)

// This file has the code that depends on the message type. Every package that calls Join compiles it
// again for each of its types, so it only converts between that type and the core (ADR 37). The core
// sees the user's message as a [body], an entity's actor as a [cell], and the rest as [typed].

// A body is a user's message whose type is hidden. Bodies are pooled, because a struct in an interface
// value would be allocated for every message.
//
// A body has one owner at a time. A successful deliver or inject consumes it, as does recycle, and it
// must not be used afterwards. A body that is never consumed is simply garbage collected.
type body interface {
	value() any                // returns the message itself, which may allocate
	name() string              // returns the result of its method MessageName, if it has one
	size() int                 // estimates the encoded size
	tracker() askstate.Tracker // is zero for a tell
	orderKey() (key int64, ok bool)
	append(dst []byte) ([]byte, wire.Pending, error)
	deliver(to cell, r extension.Receipt) error
	inject(into cell, r extension.Receipt) bool
	clone() body
	recycle()
}

// A cell is an *actor.Cell[M], with the methods that do not mention M.
type cell interface {
	Stop()
	Queued() int
	IdleSince() time.Time
	Working() (message fmt.Stringer, since time.Time, ok bool)
	Asking() (waiting bool, token uint32)
}

// An opaqueCell stands for the actor.Cell[M] that an entity points to. An interface value would make
// each entity larger, and could not be read atomically. Only spawn stores such a pointer, and an entity
// belongs to one shell, so converting it back is safe.
type opaqueCell byte

// typed is a shell as its router sees it.
type typed interface {
	// decode returns a body even with an error. It then has the zero message.
	decode(payload []byte, reply wire.Replier) (body, error)
	// zero returns a body with the zero message.
	zero() body
	// spawn gives e a new cell, which calls e.ended when it has stopped.
	spawn(e *entity) error
	// cellOf returns e's latest cell, or nil before the first.
	cellOf(e *entity) cell
	// evict takes the messages that a stopping cell has not begun; see [extension.Cell].
	evict(cell) (left []actor.Leftover[body], isEnding bool)
	// drain makes a cell stop once it has handled its mailbox.
	drain(cell)
	// retire passivates a cell if it is idle, and reports whether it was.
	retire(cell) bool
	// curtail makes a draining cell handle only the messages that t needs.
	curtail(c cell, t *triage)
}

// A shell is the sink behind the refs of one type. It does not change after Join.
type shell[M any] struct {
	*router
	refSink
	declared Type[M]        // only the fields that mention M are used; router.typ has the others
	starter  actor.Start[M] // the method value of start, which would cost each entity 24 bytes
	boxes    sync.Pool      // of *box[M]
}

func join[M any](n node, t Type[M]) (*Entities[M], error) {
	s := newShell(t)
	if err := s.join(n); err != nil {
		return nil, fmt.Errorf("join type %q: %w", t.Name, err)
	}
	return &Entities[M]{s}, nil
}

// newShell returns a shell whose router has only its declaration so far.
func newShell[M any](t Type[M]) *shell[M] {
	s := &shell[M]{declared: t}
	s.starter, s.boxes.New = s.start, func() any { return new(box[M]) }
	s.router = &router{shell: s, typ: config{
		Name: t.Name, Ring: t.Ring, Shards: t.Shards, ShardOf: t.ShardOf, Role: t.Role, Strategy: t.Strategy,
		Replicated: t.Replicated, Idle: t.Idle, Remember: t.Remember, Always: t.Always, RecoverRate: t.RecoverRate, RecoverOpen: t.RecoverOpen,
		Limit: t.Limit, LimitBytes: t.LimitBytes, Evict: t.Evict, Pool: t.Pool, Buffer: t.Buffer, BufferBytes: t.BufferBytes,
		Delivery: t.Delivery, DeliverWithin: t.DeliverWithin, OrderWithin: t.OrderWithin, Mailbox: t.Mailbox, Options: t.Options,
		Backoff: t.Backoff, HandOffTimeout: t.HandOffTimeout, RebalanceEvery: t.RebalanceEvery, ShardStartTimeout: t.ShardStartTimeout,
		Retry: t.Retry, Overdue: t.Overdue, RollOut: t.RollOut, Observe: t.Observe,
		hasStart: t.Start != nil, hasStartSized: t.StartSized != nil, hasProtocol: t.Protocol != nil, hasOrder: t.Order != nil,
	}}
	s.refSink.r = s.router
	if any(t.Stop) != nil && reflect.TypeFor[M]().Kind() == reflect.Interface {
		s.typ.stop, s.typ.stopInProtocol = reflect.TypeOf(t.Stop), t.Protocol != nil && t.Protocol.Check(t.Stop) == nil
	}
	return s
}

func (s *shell[M]) ref(id string) actor.Ref[M] { return actor.NewRef[M](s, id) }

// Home lets asks reuse the promise pool of the node's actor system.
func (s *shell[M]) Home() actor.Home { return s.node.Home() }

// Deliver implements Tell. For an active local entity it checks the message's type, looks up the ID
// and appends to the mailbox, without a body and without the slot's lock.
func (s *shell[M]) Deliver(ctx context.Context, id string, m M) (err error) {
	r := s.router
	var metadata *tag
	if r.chain != nil {
		sending, ok := ctx.(intercepted)
		if !ok {
			return s.intercept(ctx, id, m, s.Deliver)
		}
		metadata = newTag(sending.metadata)
	}
	t := reflect.TypeOf(m)
	small := s.small.has(addressOf(t))
	if !small && !s.known.has(addressOf(t)) {
		if err := s.declared.Protocol.Check(m); err != nil {
			return r.refuse(id, err)
		}
		s.learn(t)
	}
	if r.roundtrip {
		if m, err = s.declared.Protocol.RoundtripChecked(m, r.node.CheckSize); err != nil {
			return r.refuse(id, err)
		}
	}
	if e, c := s.mailbox(id); c != nil && metadata == nil && (small || s.sizeOf(m) < largeMessage) && !s.isKept(m) {
		e.uses.Count()
		err := (*actor.Cell[M])(unsafe.Pointer(c)).Deliver(ctx, id, m)
		if err == nil {
			r.countMessage(e.host)
			return nil
		}
		if !errors.Is(err, actor.ErrStopped) { // otherwise it has just been passivated, moved or has failed
			return r.refuse(id, err)
		}
	}
	to, err := r.slots.of(id)
	if err != nil {
		return r.refuse(id, err)
	}
	return to.tell(ctx, &message{id: id, body: s.box(m), tag: metadata}, small)
}

// DeliverWait implements TellWait. It waits on the mailbox, the budget or the retry timer,
// whichever refused, and then routes the message again, since the entity may have moved.
func (s *shell[M]) DeliverWait(ctx context.Context, id string, m M) error {
	sending, ok := ctx.(intercepted)
	if !ok && s.chain != nil {
		return s.intercept(ctx, id, m, s.DeliverWait)
	}
	err := s.Deliver(ctx, id, m)
	for errors.Is(err, actor.ErrFull) {
		if ctx.Err() != nil {
			return fmt.Errorf("%w: %w", err, ctx.Err())
		}
		if _, c := s.mailbox(id); c != nil && s.sizeOf(m) < largeMessage && sending.metadata == "" && !s.isKept(m) {
			if err = s.awaitMailbox(ctx, c, id, m); !errors.Is(err, actor.ErrStopped) {
				return s.refuse(id, err)
			}
			err = s.Deliver(ctx, id, m)
		} else {
			err = s.deliverInLine(ctx, id, err, func() error { return s.Deliver(ctx, id, m) })
		}
	}
	return err
}

// isKept reports whether m needs a number even if its entity is local.
func (s *shell[M]) isKept(m M) bool { return s.keepsLocal && actorhook.Track(m).IsZero() }

// awaitMailbox delivers m once a mailbox has room.
func (s *shell[M]) awaitMailbox(ctx context.Context, c *opaqueCell, id string, m M) (err error) {
	if s.roundtrip {
		if m, err = s.declared.Protocol.RoundtripChecked(m, s.node.CheckSize); err != nil {
			return err
		}
	}
	return (*actor.Cell[M])(unsafe.Pointer(c)).DeliverWait(ctx, id, m)
}

// intercept runs the interceptors around send.
func (s *shell[M]) intercept(ctx context.Context, id string, m M, send func(context.Context, string, M) error) error {
	return s.chain.Send(ctx, intercept.Message{Type: s.typ.Name, ID: id, Name: observe.NameOf(m)}, func(md observe.Metadata) error {
		return send(intercepted{ctx, md}, id, m)
	})
}

// Handling implements the observer of package actor. It runs the interceptors around a handler.
func (s *shell[M]) Handling(id string, m M, r extension.Receipt) (context.Context, func(error)) {
	if s.chain == nil {
		return nil, nil
	}
	return s.chain.Handle(intercept.Message{Type: s.typ.Name, ID: id, Name: observe.NameOf(m)}, r)
}

func (s *shell[M]) sizeOf(m M) int {
	return layout.Size(layout.SizerOf(reflect.TypeOf(m)), m, s.maxMessage)
}

func (s *shell[M]) zero() body { return s.box(*new(M)) }

func (s *shell[M]) decode(payload []byte, reply wire.Replier) (body, error) {
	m, err := s.declared.Protocol.Decode(payload, reply)
	return s.box(m), err
}

func (s *shell[M]) spawn(e *entity) error {
	ended := func(left []actor.Leftover[M], reason actor.StopReason, err error) {
		s := e.host.s.r.shell.(*shell[M]) // capturing it would make every entity larger
		unhandled := s.boxAll(left)
		e.ended(unhandled, len(unhandled) < len(left), reason, err)
	}
	c, err := actor.NewCell(s.node, actor.CellConfig[M]{Name: e.id, Start: s.starter, Self: s.ref(e.id), Options: s.options, Ended: ended})
	if err == nil {
		e.latest.Store((*opaqueCell)(unsafe.Pointer(c)))
	}
	return err
}

// boxAll converts the messages that an incarnation has left. It omits Type.Stop, which was only for that one.
func (s *shell[M]) boxAll(left []actor.Leftover[M]) (unhandled []actor.Leftover[body]) {
	for _, l := range left {
		if !s.typ.isStop(reflect.TypeOf(l.Message)) {
			unhandled = append(unhandled, actor.Leftover[body]{Message: s.box(l.Message), Receipt: l.Receipt})
		}
	}
	return unhandled
}

func (s *shell[M]) evict(c cell) (_ []actor.Leftover[body], isEnding bool) {
	taken, isEnding := mailboxOf(c).Evict()
	left := make([]actor.Leftover[M], len(taken))
	for i, m := range taken {
		left[i].Message, _ = m.Value.(M) // fails only for a nil interface, which is the zero M
		left[i].Receipt, _ = m.Receipt.(extension.Receipt)
	}
	return s.boxAll(left), isEnding
}

// start is the Start of all entities. It runs the user's, and records and reports its success.
func (s *shell[M]) start(c *actor.Ctx[M]) (b actor.Behavior[M], err error) {
	e := s.active.find(c.Name()) // it is in the directory from before its cell starts until that has ended
	started := func() {}
	if s.typ.Observe != nil {
		started = e.observe(c)
	}
	if s.typ.hasStartSized {
		b, err = s.declared.StartSized(c, e.resize)
	} else {
		b, err = s.declared.Start(c)
	}
	if err != nil {
		return nil, err
	}
	if b != nil { // without a behavior, the actor fails to start
		e.started = true
		s.recovery.done(e)
	}
	started()
	return b, nil
}

func (*shell[M]) cellOf(e *entity) cell {
	if c := e.latest.Load(); c != nil {
		return (*actor.Cell[M])(unsafe.Pointer(c))
	}
	return nil
}

func (s *shell[M]) drain(c cell) {
	if s.typ.stop == nil {
		c.(*actor.Cell[M]).Drain()
	} else {
		c.(*actor.Cell[M]).DrainWith(s.declared.Stop)
	}
}

func (s *shell[M]) retire(c cell) bool {
	if s.typ.stop == nil {
		return c.(*actor.Cell[M]).Passivate()
	}
	idle := c.(*actor.Cell[M]).PassivateWith(s.declared.Stop)
	if idle {
		time.AfterFunc(s.typ.HandOffTimeout, c.Stop) // has no effect if the cell has ended by then
	}
	return idle
}

func (s *shell[M]) curtail(c cell, t *triage) { c.(*actor.Cell[M]).Curtail(typedTriage[M]{s, t}) }

// A typedTriage implements extension.Triage.
type typedTriage[M any] struct {
	shell  *shell[M]
	triage *triage
}

func (t typedTriage[M]) Final(m M) bool { return t.shell.typ.isStop(reflect.TypeOf(m)) }

func (t typedTriage[M]) Needed(m M) bool {
	b := t.shell.box(m)
	defer b.recycle()
	return t.triage.needs(b)
}

// A box implements body.
type box[M any] struct {
	shell *shell[M] // nil while it is in the pool, so that a second recycle panics
	m     M
}

func (s *shell[M]) box(m M) body {
	b := s.boxes.Get().(*box[M])
	b.shell, b.m = s, m
	return b
}

func (b *box[M]) value() any                { return b.m }
func (b *box[M]) size() int                 { return b.shell.sizeOf(b.m) }
func (b *box[M]) tracker() askstate.Tracker { return actorhook.Track(b.m) }
func (b *box[M]) orderKey() (int64, bool)   { return b.shell.declared.Order(b.m) }
func (b *box[M]) clone() body               { return b.shell.box(b.m) }

func (b *box[M]) name() string {
	if named, ok := any(&b.m).(interface{ MessageName() string }); ok {
		return named.MessageName()
	}
	return ""
}

func (b *box[M]) append(dst []byte) ([]byte, wire.Pending, error) {
	return b.shell.declared.Protocol.Append(dst, b.m)
}

func (b *box[M]) deliver(to cell, r extension.Receipt) error {
	err := to.(*actor.Cell[M]).DeliverWith(b.m, r)
	if err == nil {
		b.recycle()
	}
	return err
}

func (b *box[M]) inject(into cell, r extension.Receipt) bool {
	taken := into.(*actor.Cell[M]).Inject(b.m, r)
	if taken {
		b.recycle()
	}
	return taken
}

func (b *box[M]) recycle() {
	pool := &b.shell.boxes
	*b = box[M]{}
	pool.Put(b)
}
