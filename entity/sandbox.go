package entity

import (
	"context"
	"log/slog"
	"sync"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/persist"
	"github.com/troupe-go/troupe/store"
)

// A Sandbox runs entities for unit tests, on a memory store and without a node or a network.
// Encoding, recovery, deduplication and timers work as in a cluster. It works in testing/synctest.
type Sandbox struct {
	node    sandboxNode
	clients sync.Map

	mu     sync.Mutex
	system *actor.System
	cells  map[[2]string]*actor.Cell[Message] // by type and ID
}

type sandboxNode struct {
	db   *store.Memory
	done chan struct{}
}

func (n sandboxNode) Name() string          { return "sandbox" }
func (n sandboxNode) Store() store.Store    { return n.db }
func (n sandboxNode) Log() *slog.Logger     { return slog.Default() }
func (n sandboxNode) Done() <-chan struct{} { return n.done }

// NewSandbox returns an empty Sandbox. The caller must call Close.
func NewSandbox() *Sandbox {
	return &Sandbox{
		node:   sandboxNode{store.NewMemory(), make(chan struct{})},
		system: actor.NewSystem(actor.Config{}), cells: map[[2]string]*actor.Cell[Message]{},
	}
}

// In is [Type.Join] for a Sandbox.
func (t *Type[S]) In(s *Sandbox) (*Client[S], error) {
	h, err := newHost(t, s.node, troupe.ID{}, s.component)
	if err != nil {
		return nil, err
	}
	defer close(h.joined)
	h.load = func(a *actor.Ctx[Message], j *persist.Journal[S]) (*persist.Entity[Message, S], error) {
		return persist.RecoverAs(a, j, j.Singleton(1), a.Name())
	}
	door := &sandboxDoor{s, h.name, h.start}
	return h.publish(&Client[S]{of: t, ref: func(id string) actor.Ref[Message] { return actor.NewRef[Message](door, id) }}), nil
}

func (s *Sandbox) component(key any, create func() any) any {
	v, _ := s.clients.LoadOrStore(key, create())
	return v
}

// Restart stops all entities and discards their queued messages. The next call to an entity
// recovers it from the store.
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
	in    *Sandbox
	name  string
	start actor.Start[Message]
}

func (d *sandboxDoor) Describe(id string) string { return d.name + "/" + id }

func (d *sandboxDoor) Deliver(ctx context.Context, id string, m Message) error {
	s, key := d.in, [2]string{d.name, id}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.cells[key] == nil {
		cell, err := actor.NewCell(s.system, actor.CellConfig[Message]{Name: id, Start: d.start, Options: []actor.Option{actor.Restart(-1)}})
		if err != nil {
			return err
		}
		s.cells[key] = cell
	}
	return s.cells[key].Deliver(ctx, id, m)
}
