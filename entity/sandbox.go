package entity

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/basics/pace"
	"github.com/troupe-go/troupe/internal/basics/printable"
	"github.com/troupe-go/troupe/shard"
	"github.com/troupe-go/troupe/store"
)

// A Sandbox runs entities for unit tests, on a memory store and without a node or a network.
// Encoding, recovery, deduplication, timers, durable messages, reminders, tasks and watches work as
// in a cluster. It works in testing/synctest. A method that changes event-sourced state without Emit
// fails, and so does a view that changes any state.
type Sandbox struct {
	node *sandboxNode

	mu      sync.Mutex
	system  *actor.System
	starts  map[string]actor.Start[Message] // of each type's latest declaration
	cells   map[[2]string]sandboxCell       // by type and ID
	dropped []DeadLetter                    // the first maxDropped
}

// sandboxCell hides an *actor.Cell, which an application's packages would otherwise compile.
type sandboxCell interface {
	Deliver(ctx context.Context, id string, m Message) error
	DeliverWith(m Message, r actor.Receipt) error
}

type sandboxNode struct {
	db       *store.Memory
	done     chan struct{}
	activity pace.Activity

	mu         sync.Mutex
	components map[any]any
}

func (n *sandboxNode) Name() string          { return "sandbox" }
func (n *sandboxNode) Store() store.Store    { return n.db }
func (n *sandboxNode) Log() *slog.Logger     { return slog.Default() }
func (n *sandboxNode) Done() <-chan struct{} { return n.done }

func (n *sandboxNode) ID() troupe.ID { return troupe.ID{UID: 1} }

func (n *sandboxNode) Activity() *pace.Activity { return &n.activity }

func (n *sandboxNode) Roundtrip() bool { return true }

func (n *sandboxNode) Component(key any, create func() any) any {
	n.mu.Lock()
	v, ok := n.components[key]
	n.mu.Unlock()
	if ok {
		return v
	}
	v = create()
	n.mu.Lock()
	defer n.mu.Unlock()
	if first, ok := n.components[key]; ok {
		return first
	}
	n.components[key] = v
	return v
}

// A sandboxOwner holds the only shard of a type.
type sandboxOwner struct {
	db     *store.Memory
	tenure store.Tenure
}

func (o sandboxOwner) Owned() store.Tenure             { return o.tenure }
func (o sandboxOwner) Claim(ctx context.Context) error { return o.db.Claim(ctx, o.tenure) }
func (o sandboxOwner) Check(err error) error           { return err }

// NewSandbox returns an empty Sandbox. The caller must call Close.
func NewSandbox() *Sandbox {
	return &Sandbox{
		node:   &sandboxNode{db: store.NewMemory(), done: make(chan struct{}), components: map[any]any{}},
		system: actor.NewSystem(actor.Config{}), starts: map[string]actor.Start[Message]{}, cells: map[[2]string]sandboxCell{},
	}
}

// sandboxWait is how long a watch waits for a change. No request can be lost, so none is repeated.
const sandboxWait = 365 * 24 * time.Hour

// In is [Type.Join] for a Sandbox.
func (t *Type[S]) In(s *Sandbox) (*Client[S], error) {
	c, err := s.join((*definition)(t))
	return (*Client[S])(c), err
}

func (s *Sandbox) join(t *definition) (*client, error) {
	h, err := newHost(t, s.node, troupe.ID{}, s.node.Component, sandboxWait)
	if err != nil {
		return nil, err
	}
	defer close(h.joined)
	h.dropped = s.addDropped
	tenure := store.Tenure{Shard: store.Shard{Cluster: s.node.Name(), Type: h.name, ID: "0"}, Epoch: store.Epoch{Term: 1}}
	h.ownerOf = func(*actor.Ctx[Message]) (store.Owner, error) { return sandboxOwner{s.node.db, tenure}, nil }
	s.mu.Lock()
	s.starts[h.name] = h.start
	s.mu.Unlock()
	door := &sandboxDoor{s, h.name}
	return h.publish(&client{of: t, ref: func(id string) actor.Ref[Message] { return actor.NewRef[Message](door, id) }}, s.node, door, 0)
}

// Component makes a Sandbox a [Host].
func (s *Sandbox) Component(key any, create func() any) any { return s.node.Component(key, create) }

// A DeadLetter is a message in a [Sandbox] that has failed and that no caller waited for.
type DeadLetter struct {
	To       string // type/ID
	Method   string
	Attempts int
	Error    string
}

const maxDropped = 10_000

func (s *Sandbox) addDropped(to string, m Message, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.dropped) < maxDropped {
		s.dropped = append(s.dropped, DeadLetter{to, m.MessageName(), 1, err.Error()})
	}
}

// DeadLetters returns the durable messages, reminders and task results that were given up, followed
// by the first 10,000 plain sends and timers whose method failed.
func (s *Sandbox) DeadLetters() (all []DeadLetter) {
	for after := int64(0); ; {
		page, _ := s.node.db.DeadLetters(context.Background(), s.node.Name(), after, store.MaxPage) // fails only on bad arguments
		if len(page) == 0 {
			break
		}
		for _, dead := range page {
			m, _ := protocol.Decode(dead.Data, nil) // without a method, the letter still shows its error
			all, after = append(all, DeadLetter{dead.Type + "/" + printable.ID(dead.Entity), m.MessageName(), dead.Attempts, dead.Error}), dead.ID
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return append(all, s.dropped...)
}

// Restart stops all entities and discards their queued messages. The next call to an entity
// recovers it from the store. Running tasks and watches go on.
func (s *Sandbox) Restart() {
	s.stop()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.system = actor.NewSystem(actor.Config{})
	clear(s.cells)
}

// Close stops all entities. Call it once.
func (s *Sandbox) Close() {
	s.stop()
	close(s.node.done)
}

func (s *Sandbox) stop() {
	s.mu.Lock()
	system := s.system
	s.mu.Unlock()
	_ = system.Stop(context.Background()) // fails only when its context ends
}

// A sandboxDoor starts the entities of one type on demand.
type sandboxDoor struct {
	in   *Sandbox
	name string
}

func (d *sandboxDoor) Describe(id string) string { return d.name + "/" + printable.ID(id) }

func (d *sandboxDoor) Deliver(ctx context.Context, id string, m Message) error {
	for {
		cell, err := d.cell(id)
		if err != nil {
			return err
		}
		err = cell.Deliver(ctx, id, m)
		if !errors.Is(err, actor.ErrStopped) || d.isCurrent(id, cell) {
			return err
		}
	}
}

// isCurrent reports false for an entity that has failed to start. A call that came too late to get the cause
// of that starts it again.
func (d *sandboxDoor) isCurrent(id string, cell sandboxCell) bool {
	d.in.mu.Lock()
	defer d.in.mu.Unlock()
	return d.in.cells[[2]string{d.name, id}] == cell
}

func (d *sandboxDoor) Locate(string) (troupe.ID, error) { return d.in.node.ID(), nil }

func (d *sandboxDoor) Offer(id string, m Message, receipt shard.LocalReceipt) bool {
	cell, err := d.cell(id)
	return err == nil && cell.DeliverWith(m, receipt) == nil
}

func (d *sandboxDoor) cell(id string) (cell sandboxCell, err error) {
	if err := shard.CheckID(id); errors.Is(err, shard.ErrLongID) {
		return nil, err
	}
	s, key := d.in, [2]string{d.name, id}
	s.node.activity.Touch()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.cells[key] == nil {
		if cell, err = s.newCell(key); err != nil {
			return nil, err
		}
		s.cells[key] = cell
	}
	return s.cells[key], nil
}

// newCell starts an entity that restarts after a panic. If it cannot recover, its waiting calls
// fail with the cause, and the next call tries again. The caller holds mu.
func (s *Sandbox) newCell(key [2]string) (sandboxCell, error) {
	declared := s.starts[key[0]]
	var failure error
	start := func(a *actor.Ctx[Message]) (behavior actor.Behavior[Message], _ error) {
		if behavior, failure = declared(a); failure != nil {
			s.mu.Lock()
			delete(s.cells, key)
			s.mu.Unlock()
			a.Stop()
		}
		return behavior, nil
	}
	return actor.NewCell(s.system, actor.CellConfig[Message]{
		Name: key[1], Start: start, Options: []actor.Option{actor.Restart(-1)},
		Ended: func(left []actor.Leftover[Message], _ actor.StopReason, err error) {
			returnUnhandled(left, cmp.Or(failure, err))
		},
	})
}

func returnUnhandled(left []actor.Leftover[Message], err error) {
	for _, l := range left {
		if stored, ok := l.Receipt.(shard.LocalReceipt); ok {
			stored.Returned(err)
		} else if ask, ok := l.Message.reply.Promise(); ok {
			ask.Reject(actor.Fated(errors.Join(actor.ErrNoReply, err), actor.NotHandled))
		}
	}
}
