package host

import (
	"sync/atomic"
	"time"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/basics/cell"
	"github.com/troupe-go/troupe/internal/basics/timing"
	"github.com/troupe-go/troupe/shard/internal/limit"
	"github.com/troupe-go/troupe/shard/internal/message"
	"github.com/troupe-go/troupe/shard/internal/remember"
)

// Actors is the code that knows the type's messages, and can therefore make and stop its cells.
type Actors interface {
	// Spawn gives e a new cell by [Entity.SetCell]. That cell calls [Entity.Ended] when it has stopped.
	Spawn(e *Entity) error
	// Drain makes a cell stop once it has handled its mailbox.
	Drain(*cell.Core)
	// Retire passivates a cell if it is idle, and reports whether it was.
	Retire(*cell.Core) bool
	// Curtail makes a draining cell handle only the messages that t needs.
	Curtail(c *cell.Core, t *Triage)
	// Evict takes the messages that a stopping cell has not begun, unless the cell is just returning them itself.
	Evict(*cell.Core) (left []actor.Leftover[message.Body], isEnding bool)
}

// A Loop is the goroutine that does the type's timed work.
type Loop interface {
	// Wake makes it ask [Registry.Due] again.
	Wake()
	// Retry makes it call [Host.Retry] soon.
	Retry()
}

// Settings are the parts of a type's declaration that concern its entities. shard.Type documents them.
type Settings struct {
	Idle, OrderWithin, DeliverWithin time.Duration
	HasOrder, HasStop                bool
	Backoff                          Backoff
	Always                           map[int][]string // by shard
	RecoverRate, RecoverOpen         int              // zero if no entity starts without a message
	Limiters                         []*limit.Limiter // the type's own precedes its pool's, so that one eviction serves both

	// Rememberer is nil unless the type remembers its entities. RememberLimit is the size of one stored page.
	Rememberer    *remember.Workers
	RememberLimit int

	// KeepsLocal means that this node keeps a copy of each tell to a local entity.
	KeepsLocal bool
	// CountsLoad means that the placement strategy needs [Host.Messages].
	CountsLoad bool

	// CheckID refuses an ID that this node cannot host in a shard.
	CheckID func(shard int, id string) error
}

// A Registry has what the hosts of one type on one node share. It is safe for concurrent use.
type Registry struct {
	Settings
	actors   Actors
	loop     Loop
	accounts *message.Accounts

	active   directory
	count    atomic.Int64 // of the entities
	backoffs *backoffs
	recovery *pacer[*Entity] // nil if no entity starts without a message
	orderDue alarm           // when the next message that waits to be put in order is due

	requeues atomic.Bool // the entities can return messages that they have begun
	hasEnded atomic.Bool
}

// NewRegistry returns a registry without entities.
func NewRegistry(s Settings, actors Actors, loop Loop, accounts *message.Accounts) *Registry {
	r := &Registry{Settings: s, actors: actors, loop: loop, accounts: accounts, backoffs: newBackoffs(s.Backoff)}
	r.orderDue.origin = time.Now()
	r.active.init()
	if s.RecoverRate > 0 {
		r.recovery = newPacer[*Entity](s.RecoverRate, s.RecoverOpen, loop.Wake)
	}
	return r
}

// Count returns the number of entities.
func (r *Registry) Count() int64 { return r.count.Load() }

// Find returns an entity, or nil. Without its shard's lock, the answer may be just out of date.
func (r *Registry) Find(id string) *Entity { return r.active.find(id) }

// Mailbox returns an active entity and, if this node's senders may deliver to it without a lock, its cell.
// There is no such path where messages are put in order.
func (r *Registry) Mailbox(id string) (*Entity, *cell.Core) {
	hostsNone := r.count.Load() == 0 // which spares a node that only sends the lookup
	if r.HasOrder || hostsNone {
		return nil, nil
	}
	return r.active.mailbox(id)
}

// DeclareRequeues records that the type's entities can return a message that they have begun.
func (r *Registry) DeclareRequeues() {
	if !r.requeues.Load() {
		r.requeues.Store(true)
	}
}

// IsBackingOff reports whether an entity waits for its restart delay.
func (r *Registry) IsBackingOff(id string) bool { return r.backoffs.hold(id) }

// End records that the node is ending, so that no host waits for the store any more.
func (r *Registry) End() { r.hasEnded.Store(true) }

// Due returns when one of the following methods has work, or zero.
func (r *Registry) Due() time.Time {
	return timing.Earliest(r.orderDue.next(), r.backoffs.wake(), r.recovery.Wake())
}

// TakeOrderDue reports whether the caller must call [Host.ReleaseOrdered] on all hosts.
func (r *Registry) TakeOrderDue(now time.Time) bool {
	isDue := timing.Due(r.orderDue.next(), now)
	if isDue {
		r.orderDue.at.Store(0)
	}
	return isDue
}

// StartDue starts the entities whose restart delay has ended, and those whose turn to be recovered has
// come. The caller must hold no shard's lock.
func (r *Registry) StartDue(now time.Time) {
	for _, id := range r.backoffs.over(now) {
		if e := r.active.find(id); e != nil {
			e.startIf((*Entity).isBackingOff)
		}
	}
	for _, e := range r.recovery.Step(now) {
		e.startIf((*Entity).isExpected)
	}
}
