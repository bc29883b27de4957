package entity

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/internal/basics/pace"
	"github.com/troupe-go/troupe/internal/basics/printable"
	"github.com/troupe-go/troupe/internal/entities/engine"
	"github.com/troupe-go/troupe/internal/entities/inbox"
	"github.com/troupe-go/troupe/internal/storage/optional"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

// A Sandbox runs entities for unit tests, on a memory store and without a node or a network. It has encoding, recovery,
// deduplication, timers, durable messages, reminders, tasks and watches, and works in testing/synctest. A method that
// changes event-sourced state without Emit fails, and so does a view that changes any state.
type Sandbox struct {
	bridge //lint:ignore U1000 extension.Open uses it

	node *sandboxNode

	mu      sync.Mutex
	system  *actor.System
	doors   map[string]any               // the *sandboxDoor of each type's latest declaration
	cells   map[[2]string]*sandboxEntity // by type and ID
	dropped []DeadLetter                 // the first maxDropped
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

// NewStrictSandbox returns an empty Sandbox that behaves as a node does. It passivates an entity that has been idle for 2 minutes, or for
// the Idle given to [Join], and refuses an empty ID and an invalid name of a type. The caller must call Close.
//
// It also compares each entity's state in memory with the stored one, at the latest in Close, and logs a warning that names a field that differs.
func NewStrictSandbox() *Sandbox {
	n := &sandboxNode{db: store.NewMemory(), done: make(chan struct{}), components: map[any]any{}}
	optional.Attach(n)
	return &Sandbox{
		node:   n,
		system: actor.NewSystem(actor.Config{}), doors: map[string]any{}, cells: map[[2]string]*sandboxEntity{},
	}
}

// sandboxWait is how long a watch waits for a change. No request can be lost, so none is repeated.
const sandboxWait = 365 * 24 * time.Hour

// In is [Type.Join] for a Sandbox.
func (t *Type[S]) In(s *Sandbox) (*Client[S], error) {
	c, err := s.join((*definition)(t), defaultIdle)
	return (*Client[S])(c), err
}

func (s *Sandbox) join(t *definition, idle time.Duration) (*client, error) {
	if !typeName.MatchString(t.name) {
		return nil, fmt.Errorf("type name %q: use 1 to 128 letters, digits, - _ and dots, a letter or digit first", t.name)
	}
	if ownType.MatchString(t.name) { // no application can tell
		idle = -1
	}
	h, err := newHost(t, s.node, troupe.ID{}, s.node.Component, sandboxWait)
	if err != nil {
		return nil, err
	}
	defer close(h.joined)
	h.dropped = s.addDropped
	if !ownType.MatchString(t.name) {
		h.drift = new(driftCheck)
	}
	tenure := driver.Ownership{Shard: driver.Shard{Cluster: s.node.Name(), Type: h.name, ID: "0"}, Epoch: driver.Epoch{Term: 1}}
	h.ownerOf = func(*actor.Ctx[Message]) (driver.Owner, error) { return engine.FixedOwner(s.node.db, tenure), nil }
	warnOfTimers(h, observe.Of(s.node), idle)
	door := &sandboxDoor{s, h, idle}
	s.mu.Lock()
	s.doors[h.name] = door
	s.mu.Unlock()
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
		page, _ := s.node.db.DeadLetters(context.Background(), s.node.Name(), after, driver.MaxPage) // fails only on bad arguments
		if len(page) == 0 {
			break
		}
		for _, dead := range page {
			m, _ := protocol.Decode(dead.Data, nil) // without a method, the letter still shows its error
			all, after = append(all, DeadLetter{dead.Type + "/" + printable.ID(dead.Entity), m.MessageName(), dead.Attempts, inbox.LastError(&dead)}), dead.ID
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
