package host

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/troupe-go/troupe/internal/basics/cell"
	"github.com/troupe-go/troupe/internal/basics/extension"
	"github.com/troupe-go/troupe/internal/basics/member"
	life "github.com/troupe-go/troupe/shard/internal/entity"
	"github.com/troupe-go/troupe/shard/internal/fence"
	"github.com/troupe-go/troupe/shard/internal/message"
	"github.com/troupe-go/troupe/shard/internal/protocol"
)

// An Owner is the shard to which a host belongs.
type Owner interface {
	sync.Locker
	// Stopping is called under the lock whenever the host of a shard that stops may have more
	// backlog, or may have ended.
	Stopping(h *Host)
}

// Config describes a host. It never changes.
type Config struct {
	Shard int
	Epoch protocol.Epoch
	Fence *fence.Fence // nil without a store
}

// A State is a stage in the life of a host. The package's comment lists the transitions.
type State uint32

// The states.
const (
	Awaiting State = iota
	Open
	Draining
	Lost
	Ended
)

// A Host has the entities of one shard at one epoch.
type Host struct {
	Config
	registry *Registry
	owner    Owner

	// These are written under the lock, and may be read without it.
	state    atomic.Uint32 // a State
	isDirect atomic.Bool   // this node's route to the shard is open, and leads here
	messages atomic.Uint64 // the number that entities have been given, if the registry counts load

	previous member.ID // the node whose backlog an awaiting host waits for
	entities []*Entity // in no order
	full     []*Entity // those whose mailbox could not take all that was accepted for them

	// The messages in these queues are charged.
	held    message.Queue // what an awaiting or stopping host has not delivered
	backlog message.Queue // what has not been taken by the owner yet
	orders  orders        // what waits to be put in order

	triage   *Triage // of a drain, from its first check
	failures startFailures
	memory   *memory // nil unless the type remembers its entities
}

// New returns a host that awaits the backlog of the node previous or, if that is zero, is open.
func New(r *Registry, owner Owner, cfg Config, previous member.ID) *Host {
	h := &Host{Config: cfg, registry: r, owner: owner, previous: previous}
	if previous.IsZero() {
		h.become(Open)
	}
	if r.Rememberer != nil {
		h.memory = new(memory)
		remembering{h}.begin()
	}
	h.expectAlways()
	return h
}

// State returns the host's state. h may be nil, which has ended. It needs no lock.
func (h *Host) State() State {
	if h == nil {
		return Ended
	}
	return State(h.state.Load())
}

func (h *Host) become(s State) { h.state.Store(uint32(s)) }

// IsRunning reports whether h, which may be nil, has not begun to stop its entities.
func (h *Host) IsRunning() bool { return h.State() <= Open }

// Serves reports whether h, which may be nil, takes the requests for an epoch. It still does during a handoff.
func (h *Host) Serves(e protocol.Epoch) bool { return h.State() <= Draining && h.Epoch == e }

// SetDirect opens or closes the path on which this node's senders reach the entities without the lock.
func (h *Host) SetDirect(on bool) { h.isDirect.Store(on) }

// IsDirect reports whether that path is open.
func (h *Host) IsDirect() bool { return h.isDirect.Load() }

// Messages returns how many messages the entities have been given. It needs no lock.
func (h *Host) Messages() uint64 { return h.messages.Load() }

// Entities returns the entities. The slice is valid while the lock is held.
func (h *Host) Entities() []*Entity { return h.entities }

// find returns the entity with this ID, if it belongs to h.
func (h *Host) find(id string) *Entity {
	if e := h.registry.active.find(id); e != nil && e.host == h {
		return e
	}
	return nil
}

// add registers a new entity, which has no cell yet. It is in the directory before its cell runs.
func (h *Host) add(id string) *Entity {
	r := h.registry
	e := &Entity{id: id, host: h, at: int32(len(h.entities))}
	h.entities = append(h.entities, e)
	r.active.add(e)
	r.count.Add(1)
	e.limits = limiters(r.Limiters).entriesOf(e)
	return e
}

func (h *Host) remove(e *Entity) {
	last := len(h.entities) - 1
	moved := h.entities[last]
	h.entities[e.at], moved.at = moved, e.at
	h.entities[last] = nil
	h.entities = h.entities[:last]
	if last == 0 {
		h.entities = nil
	}
	h.registry.active.remove(e)
	h.registry.count.Add(-1)
	h.failures.forgetWaits(e.id)
}

// Open ends the wait for the previous host's backlog, and delivers what was held for its sake.
func (h *Host) Open(now time.Time) {
	if h.State() != Awaiting {
		return
	}
	for _, m := range h.held.Take() {
		if m.IsExpired(now) {
			h.registry.accounts.DropCharged(message.DropExpired, context.DeadlineExceeded, m)
		} else {
			delivery{h}.resume(&m)
		}
	}
	h.previous = member.ID{}
	h.become(Open)
}

// Tell takes the message of a sender on this node, while the host is open. An error refuses it.
func (h *Host) Tell(m *message.Message) error { return delivery{h}.tell(m) }

// TellSelf takes a message if ctx is that of its recipient, and reports whether it is. Such a message
// stays with its entity, so that those which it sends while it stops cannot overtake it. h may be nil.
func (h *Host) TellSelf(ctx context.Context, m *message.Message) (isOwn bool, err error) {
	if h == nil {
		return false, nil
	}
	e := h.find(m.ID)
	if e == nil || e.Cell() == nil || extension.CurrentCell(ctx) != e.Cell().Handle {
		return false, nil
	}
	return true, delivery{h}.tellEntity(e, m, true)
}

// Resume takes a charged message that has waited on this node, while the host is open.
func (h *Host) Resume(m *message.Message) { delivery{h}.resume(m) }

// Accept takes a request from a node, while the host serves its epoch. It reports false if the message
// would have to wait, and charge, which reserves its room, has refused.
func (h *Host) Accept(m *message.Message, from member.ID, charge func(*message.Message) bool) (taken bool) {
	queue := &h.held
	if state := h.State(); state == Open || state == Awaiting && from == h.previous {
		queue = delivery{h}.deliver(m)
	}
	if queue == nil {
		return true
	}
	if taken = charge(m); taken {
		queue.Push(*m)
	}
	return taken
}

// Offer gives an entity a message that cannot wait, and reports whether it is in the mailbox. It starts
// the entity if necessary. h may be nil.
func (h *Host) Offer(id string, body message.Body, receipt extension.LocalReceipt) bool {
	if h == nil || !h.isDirect.Load() {
		return offerLock(h, id, body, receipt)
	}
	e, err := delivery{h}.entity(id)
	return err == nil && e.pending.Load() == nil && body.Deliver(e.Cell(), receipt) == nil
}

// Retry gives the entities whose mailbox was full the messages that wait. Those of a stopping host
// wait for the next one.
func (h *Host) Retry() {
	full := h.full
	h.full = nil
	if !h.IsRunning() {
		return
	}
	for _, e := range full {
		if p := e.pending.Load(); p != nil && !p.isClosed { // otherwise its next incarnation gets them
			delivery{h}.catchUp(e, p.wait.Take())
		}
	}
}

// Stop makes the host Draining or Lost. It returns a function that tells the entities, which the
// caller must call after it has released the lock.
func (h *Host) Stop(to State) (tell func()) {
	h.become(max(to, h.State()))
	h.SetDirect(false)
	h.held.Prepend(ordering{h}.takeAll())
	cells := make([]*cell.Core, 0, len(h.entities))
	for _, e := range slices.Backward(h.entities) { // the gap of one that is removed is filled from the end
		if e.isIncarnated() {
			cells = append(cells, e.Cell())
			continue
		}
		h.backlog.Push(e.pending.Load().wait.Take()...)
		h.registry.recovery.Done(e)
		h.remove(e)
	}
	actors, isGraceful := h.registry.actors, h.State() == Draining
	h.progress()
	return func() {
		for _, c := range cells {
			if isGraceful {
				actors.Drain(c)
			} else {
				c.Stop()
			}
		}
	}
}

// progress ends a stopping host whose last entity has ended, and informs the owner.
func (h *Host) progress() {
	if state := h.State(); state != Draining && state != Lost {
		return
	}
	if len(h.entities) == 0 && !(remembering{h}).lingers() {
		h.backlog.Push(h.held.Take()...)
		h.become(Ended)
	}
	h.owner.Stopping(h)
}

// TakeBacklog removes and returns the charged messages that the host will not handle, oldest first. A
// draining host keeps them until it has ended, because it may still have to serve some.
func (h *Host) TakeBacklog() []message.Message {
	if h.State() == Draining {
		return nil
	}
	return h.backlog.Take()
}

// Evict moves the mailboxes of a lost host to its backlog, without a wait for the handlers that run on.
// It reports false if an entity is just returning its own, so that the call must be repeated. h may be nil.
//
// The owner calls it just before it sends to the next host, and no earlier, because an entity that stops
// in time puts its messages to itself ahead of its mailbox. Nothing is evicted if entities can return
// messages that they have begun, and this node has no copy of those. The mailbox would overtake them.
func (h *Host) Evict() (isComplete bool) {
	if h.State() != Lost || h.registry.requeues.Load() && !h.registry.KeepsLocal {
		return true
	}
	isComplete = true
	for _, e := range h.entities {
		left, isEnding := h.registry.actors.Evict(e.Cell())
		if isEnding {
			isComplete = false
			continue
		}
		h.backlog.Push(e.unhandled(left, nil)...)
	}
	h.backlog.Push(h.held.Take()...)
	return isComplete
}

// ReleaseOrdered delivers the messages that have waited long enough to be put in order.
func (h *Host) ReleaseOrdered(now time.Time) {
	if h.IsRunning() {
		ordering{h}.releaseDue(now)
	}
}

// expectAlways has the shard's entities that always live started at the pace of the node. They exist
// before any message can arrive.
func (h *Host) expectAlways() {
	for _, id := range h.registry.Always[h.Shard] {
		e := h.add(id)
		e.isAlways = true
		e.shut(true)
		e.become(life.Expected)
		h.registry.recovery.Add(e, false)
	}
}
