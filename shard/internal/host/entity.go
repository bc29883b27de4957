package host

import (
	"fmt"
	"sync/atomic"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/basics/cell"
	"github.com/troupe-go/troupe/internal/basics/extension"
	"github.com/troupe-go/troupe/internal/basics/printable"
	life "github.com/troupe-go/troupe/shard/internal/entity"
	"github.com/troupe-go/troupe/shard/internal/limit"
	"github.com/troupe-go/troupe/shard/internal/message"
	"github.com/troupe-go/troupe/shard/internal/protocol"
)

// An Entity is one ID that is active on this node, or waits to be, over all its incarnations. There may
// be millions, so it has 64 bytes, and what few entities need is behind a pointer. Its exported methods
// need no lock.
type Entity struct {
	id      string
	host    *Host
	latest  atomic.Pointer[cell.Core] // the cell of the current or last incarnation; nil before the first
	pending atomic.Pointer[pending]   // nil unless messages must wait for the cell
	limits  *limitEntry               // its entries with the limiters; nil without a limit

	hash       uint32      // of id, for the directory
	at         int32       // its index in Host.entities
	uses       limit.Usage // the messages since its limiters last looked
	state      life.State
	hasStarted bool // the Start of the incarnation has succeeded; its cell owns this
	isAlways   bool // it starts without a message, and lives as long as its shard is here
}

// pending queues an entity's charged messages while its cell cannot take them.
type pending struct {
	isClosed bool          // the cell takes no more, and the next one gets the messages; otherwise its mailbox is full
	own      message.Queue // what the entity has told itself while it was stopping
	wait     message.Queue // what others have sent
}

// ID returns the entity's ID.
func (e *Entity) ID() string { return e.id }

// Host returns the host to which the entity belongs.
func (e *Entity) Host() *Host { return e.host }

// Actors returns the code that has spawned the entity.
func (e *Entity) Actors() Actors {
	h := e.host
	return h.registry.actors
}

// IsAlways reports whether the entity is one of shard.Type.Always.
func (e *Entity) IsAlways() bool { return e.isAlways }

// SetCell records the cell of a new incarnation.
func (e *Entity) SetCell(c *cell.Core) { e.latest.Store(c) }

// Cell returns the actor of the current or last incarnation, or nil before the first.
func (e *Entity) Cell() *cell.Core { return e.latest.Load() }

// CountUse records a message, for the eviction policy and the shard's load.
func (e *Entity) CountUse() {
	e.uses.Count()
	e.host.countMessage()
}

// mailbox returns the cell if this node's senders may deliver to it without the lock.
func (e *Entity) mailbox() *cell.Core {
	if !e.host.isDirect.Load() {
		return nil
	}
	return e.idleMailbox()
}

// MailboxAt returns the cell if a request for a shard and an epoch may be delivered to it without the lock.
func (e *Entity) MailboxAt(shard int, epoch protocol.Epoch) *cell.Core {
	h := e.host
	if h.State() != Open || h.Epoch != epoch || h.Shard != shard || h.registry.HasOrder {
		return nil
	}
	return e.idleMailbox()
}

// idleMailbox returns the cell unless messages wait for it. The cell is read first, because a new one
// is set before those are delivered, and must not be reached ahead of them.
func (e *Entity) idleMailbox() *cell.Core {
	cell := e.latest.Load()
	if e.pending.Load() == nil {
		return cell
	}
	return nil
}

// Started records that the Start of the incarnation has succeeded. It runs on the entity.
func (e *Entity) Started() {
	h := e.host
	e.hasStarted = true
	h.registry.recovery.Done(e)
}

// AwaitActivation returns once the message that has started the entity is in its mailbox. Both happen
// under the lock of its shard.
func (e *Entity) AwaitActivation() {
	e.host.owner.Lock()
	defer e.host.owner.Unlock()
}

// incarnate creates a new cell.
func (e *Entity) incarnate() error {
	r := e.host.registry
	e.hasStarted = false
	err := r.actors.Spawn(e)
	if err == nil {
		limiters(r.Limiters).enter(e)
	}
	return err
}

func (e *Entity) become(next life.State) {
	if isRemembered := e.host.memory != nil; !e.state.MayBecome(next, isRemembered) {
		panic(fmt.Sprintf("shard: entity %s cannot go from %v to %v; remembered: %t", printable.Quote(e.id), e.state, next, isRemembered))
	}
	e.state = next
}

// IsActive reports whether the entity has an incarnation that is not stopping. It needs the lock.
func (e *Entity) IsActive() bool { return e.state == life.Active }

// isIncarnated reports whether the entity has a cell, which will report its own end.
func (e *Entity) isIncarnated() bool { return e.state == life.Active || e.state == life.Passivating }

// isExpected reports whether the entity waits for its turn to start, with or without a message.
func (e *Entity) isExpected() bool {
	return e.state == life.RememberedNotCreated || e.state == life.Expected
}

// isBackingOff reports whether the entity only waits for its restart delay.
func (e *Entity) isBackingOff() bool {
	return e.state == life.WaitingForRestart || e.state == life.None && e.host.memory == nil
}

// startIf takes the lock, and starts the entity if it still waits for the given reason.
func (e *Entity) startIf(waits func(*Entity) bool) {
	h := e.host
	h.owner.Lock()
	defer h.owner.Unlock()
	if h.IsRunning() && h.find(e.id) == e && waits(e) {
		delivery{h}.start(e)
	}
}

// shut closes the paths that take no lock, so that messages wait. isClosed means that the cell will
// take no more.
func (e *Entity) shut(isClosed bool) *pending {
	p := e.pending.Load()
	if p == nil {
		p = new(pending)
		e.pending.Store(p)
	}
	p.isClosed = p.isClosed || isClosed
	return p
}

// unhandled removes and returns all messages for an incarnation that stops, charged and in the order in
// which the next one must get them: what it has told itself while stopping, its mailbox, and newer ones.
// err is its failure, or nil.
func (e *Entity) unhandled(mailbox []actor.Leftover[message.Body], err error) []message.Message {
	r := e.host.registry
	p := e.shut(true)
	all := p.own.Take()
	for _, left := range mailbox {
		if offered, ok := left.Receipt.(extension.LocalReceipt); ok {
			offered.Returned(err)
			continue
		}
		m := message.Message{ID: e.id, Body: left.Message, Tag: message.TagOf(left.Receipt)}
		m.Request, _ = left.Receipt.(message.Request)
		if d, isCharged := left.Receipt.(*message.Deposit); isCharged {
			m.Size = d.Size
		} else {
			m.Size = m.Body.Size()
			r.accounts.Force(&m)
		}
		all = append(all, m)
	}
	return append(all, p.wait.Take()...)
}

// put puts an accepted message into the mailbox. Unless it fails, it consumes the body.
func (e *Entity) put(m *message.Message) error {
	if m.Request != nil || m.Size < message.Large {
		return m.Body.Deliver(e.Cell(), m.Receipt())
	}
	r := e.host.registry
	r.accounts.Force(m)
	return e.deposit(m, r.accounts)
}

// offer is put for a message that can still be refused.
func (e *Entity) offer(m *message.Message) error {
	if m.Size < message.Large {
		return e.put(m)
	}
	r := e.host.registry
	if err := r.accounts.Charge(m); err != nil {
		return err
	}
	return e.deposit(m, r.accounts)
}

// deposit puts a charged message into the mailbox, or refunds it.
func (e *Entity) deposit(m *message.Message, accounts *message.Accounts) error {
	err := m.Body.Deliver(e.Cell(), accounts.Deposit(m))
	if err != nil {
		accounts.Refund(m)
	}
	return err
}
