package sandbox

import (
	"log/slog"
	"sync"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/basics/pace"
	"github.com/troupe-go/troupe/internal/storage/optional"
	"github.com/troupe-go/troupe/store"
)

// A node has the methods of a troupe.Node that entities need.
type node struct {
	db       *store.Memory
	done     chan struct{}
	activity pace.Activity

	mu         sync.Mutex
	components map[any]any
}

func newNode() *node {
	n := &node{db: store.NewMemory(), done: make(chan struct{}), components: map[any]any{}}
	optional.Attach(n)
	return n
}

func (n *node) Name() string { return "sandbox" }

func (n *node) Store() store.Store { return n.db }

func (n *node) Log() *slog.Logger { return slog.Default() }

func (n *node) Done() <-chan struct{} { return n.done }

func (n *node) ID() troupe.ID { return troupe.ID{UID: 1} }

// Activity lets background loops sleep while no entity is used.
func (n *node) Activity() *pace.Activity { return &n.activity }

// Roundtrip turns on the checks that a node makes only with troupe.Config.Roundtrip.
func (n *node) Roundtrip() bool { return true }

// Component calls create without the mutex. If two goroutines race, the first value stays.
func (n *node) Component(key any, create func() any) any {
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
