// Package troupetest runs a cluster of real nodes inside one process, on an in-memory network.
//
// Nodes use the production timeouts. Run tests in a [testing/synctest] bubble, where waiting for
// a failure detector or a lease takes no real time.
package troupetest

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/transport"
)

// startTimeout bounds the wait for a node to join. It covers the removal of a crashed predecessor.
const startTimeout = 2 * time.Minute

// An Option changes the configuration of node i each time it starts. Listen, Seeds and Transport
// are already set, and Log discards its output.
type Option func(i int, cfg *troupe.Config)

// A Cluster is a fixed number of nodes, numbered from 0, each running an application of type A.
// Node 0 starts first and is therefore the oldest. The methods are safe for concurrent use.
type Cluster[A any] struct {
	network *transport.Memory
	setup   func(*troupe.Node) (A, error)
	options []Option
	size    int

	mu    sync.Mutex
	nodes []*troupe.Node
	apps  []A
	cut   map[[2]int]bool // pairs that Partition has separated, in both orders
	dead  map[int]bool    // nodes that Kill has disconnected

	callOnly map[int]bool
}

// New starts a cluster of n nodes and stops it when the test ends. setup runs on every node that
// starts and returns what the test needs from it, typically the result of joining an entity type.
// It may be nil. New returns when all members see each other Up, and fails the test otherwise.
// An option may make any node CallOnly, as long as one node is a member.
func New[A any](t testing.TB, n int, setup func(*troupe.Node) (A, error), options ...Option) *Cluster[A] {
	t.Helper()
	c, err := Start(n, setup, options...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

// Start is [New] for code without a test, such as an example. The caller must call Close.
func Start[A any](n int, setup func(*troupe.Node) (A, error), options ...Option) (*Cluster[A], error) {
	if n < 1 {
		return nil, fmt.Errorf("troupetest: a cluster needs at least one node, got %d", n)
	}
	c := &Cluster[A]{
		network: transport.NewMemory(), setup: setup, options: options, size: n,
		nodes: make([]*troupe.Node, n), apps: make([]A, n), cut: map[[2]int]bool{}, dead: map[int]bool{}, callOnly: map[int]bool{},
	}
	var err error
	for i := 0; i < n && err == nil; i++ {
		err = c.start(i)
	}
	for i := 0; i < n && err == nil; i++ {
		err = c.waitUp(i)
	}
	if err != nil {
		c.Close()
		return nil, err
	}
	return c, nil
}

// Size returns the number of nodes, including stopped ones.
func (c *Cluster[A]) Size() int { return c.size }

// Node returns the latest incarnation of node i.
func (c *Cluster[A]) Node(i int) *troupe.Node {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.nodes[i]
}

// App returns what setup returned for the latest incarnation of node i.
func (c *Cluster[A]) App(i int) A {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.apps[i]
}

// Address returns the address of node i, which is the same after a restart.
func (c *Cluster[A]) Address(i int) troupe.Address {
	const firstPort = 25520
	return troupe.Address{Host: "127.0.0.1", Port: firstPort + i}
}

// Index returns the number of the node with the address of id, or -1.
func (c *Cluster[A]) Index(id troupe.ID) int {
	for i := range c.size {
		if n := c.Node(i); c.Address(i) == id.Address || n != nil && n.ID() == id { // a transport.Relay invents addresses
			return i
		}
	}
	return -1
}

// Network returns the network, for faults such as delays and connection resets.
func (c *Cluster[A]) Network() *transport.Memory { return c.network }

// Running reports whether node i has not stopped.
func (c *Cluster[A]) Running(i int) bool {
	n := c.Node(i)
	if n == nil {
		return false
	}
	return !wake.IsClosed(n.Done())
}

func (c *Cluster[A]) isCallOnly(i int) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.callOnly[i]
}

// Kill crashes node i: its connections break at once and its address refuses new ones. A handler
// that is running has its context cancelled and runs to its end, but cannot reach other nodes.
func (c *Cluster[A]) Kill(i int) {
	c.rewire(func() { c.dead[i] = true })
	for j := range c.size {
		c.network.Reset(c.Address(i), c.Address(j))
	}
	c.Node(i).Kill()
}

// Leave makes node i leave gracefully and returns the result of [troupe.Node.Leave].
func (c *Cluster[A]) Leave(i int) error { return c.Node(i).Leave(context.Background()) }

// Restart starts a new incarnation of node i and waits until it is Up. A node that is still
// running leaves first. If no other node is running, the node forms a new cluster.
func (c *Cluster[A]) Restart(i int) error {
	if c.Running(i) {
		if err := c.Leave(i); err != nil {
			return err
		}
	}
	c.rewire(func() { delete(c.dead, i) })
	if err := c.start(i); err != nil {
		return err
	}
	return c.waitUp(i)
}

// Partition silently blocks all traffic between the given nodes and the others. If it lasts, the
// split brain resolver stops one side. Stores stay reachable from both.
func (c *Cluster[A]) Partition(side ...int) {
	c.rewire(func() {
		for _, i := range side {
			for j := range c.size {
				if !slices.Contains(side, j) {
					c.cut[[2]int{i, j}], c.cut[[2]int{j, i}] = true, true
				}
			}
		}
	})
}

// Heal ends all partitions. Nodes that have stopped need a Restart.
func (c *Cluster[A]) Heal() { c.rewire(func() { clear(c.cut) }) }

// Close stops all nodes without a handoff.
func (c *Cluster[A]) Close() {
	var all sync.WaitGroup
	for i := range c.size {
		if n := c.Node(i); n != nil {
			all.Go(n.Kill)
		}
	}
	all.Wait()
}

// rewire applies change to the recorded faults and updates the links that it affects.
func (c *Cluster[A]) rewire(change func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	before := c.faultsLocked()
	change()
	for k, f := range c.faultsLocked() {
		if f == before[k] {
			continue
		}
		from, to := c.Address(k/c.size), c.Address(k%c.size)
		if before[k].cut && !f.cut || before[k].refused && !f.refused {
			c.network.Heal(from, to)
		}
		if f.cut {
			c.network.Cut(from, to)
		}
		if f.refused {
			c.network.Refuse(from, to)
		}
	}
}

type linkFault struct{ cut, refused bool }

// faultsLocked returns the fault of the link from i to j at index i*size+j.
func (c *Cluster[A]) faultsLocked() (all []linkFault) {
	for i := range c.size {
		for j := range c.size {
			all = append(all, linkFault{cut: c.cut[[2]int{i, j}], refused: c.dead[i] || c.dead[j]})
		}
	}
	return all
}

func (c *Cluster[A]) start(i int) error {
	cfg := troupe.Config{Listen: c.Address(i).String(), Transport: c.network, Log: slog.New(slog.DiscardHandler)}
	var later []string // the nodes that may become members
	for j := range c.size {
		if c.Running(j) && !c.isCallOnly(j) {
			cfg.Seeds = append(cfg.Seeds, c.Address(j).String())
		} else if j != i {
			later = append(later, c.Address(j).String())
		}
	}
	first := cfg.Seeds == nil
	for _, option := range c.options {
		option(i, &cfg)
	}
	if cfg.CallOnly && cfg.Store == nil && cfg.Contacts == nil {
		cfg.Seeds = append(cfg.Seeds, later...)
	}
	cfg.NewCluster = cmp.Or(cfg.NewCluster, cfg.Name, "troupe") // tests may share a database, and have no data that a new name could hide
	node, err := troupe.Start(context.Background(), cfg)
	if err != nil {
		return fmt.Errorf("troupetest: start node %d: %w", i, err)
	}
	var app A
	if c.setup != nil {
		if app, err = c.setup(node); err != nil {
			node.Kill()
			return fmt.Errorf("troupetest: set up node %d: %w", i, err)
		}
	}
	c.mu.Lock()
	c.nodes[i], c.apps[i], c.callOnly[i] = node, app, cfg.CallOnly
	c.mu.Unlock()
	if !first || cfg.CallOnly {
		return nil
	}
	return c.wait(i, func() bool { _, ok := node.View().SelfMember(); return ok })
}

// waitUp waits until all members see node i as Up, or until a member answers a call-only node.
func (c *Cluster[A]) waitUp(i int) error {
	if c.isCallOnly(i) {
		ctx, cancel := context.WithTimeout(context.Background(), startTimeout)
		defer cancel()
		if err := c.Node(i).WhenUp(ctx); err != nil {
			return fmt.Errorf("troupetest: the call-only node %d has reached no member: %w", i, err)
		}
		return nil
	}
	id := c.Node(i).ID()
	return c.wait(i, func() bool {
		for j := range c.size {
			isMember := j == i || c.Running(j) && !c.isCallOnly(j)
			if m, ok := c.Node(j).View().Member(id); isMember && (!ok || m.Status != troupe.Up) {
				return false
			}
		}
		return true
	})
}

func (c *Cluster[A]) wait(i int, joined func() bool) error {
	for deadline := time.Now().Add(startTimeout); !joined(); time.Sleep(10 * time.Millisecond) {
		switch {
		case !c.Running(i):
			return fmt.Errorf("troupetest: node %d stopped while joining: %w", i, c.Node(i).Err())
		case time.Now().After(deadline):
			return fmt.Errorf("troupetest: node %d has not joined after %v", i, startTimeout)
		}
	}
	return nil
}
