package troupe

import (
	"context"
	"fmt"
	"sync"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/basics/extension"
	"github.com/troupe-go/troupe/internal/basics/syncmap"
	"github.com/troupe-go/troupe/internal/cluster/channel"
	"github.com/troupe-go/troupe/internal/cluster/node/mux"
	"github.com/troupe-go/troupe/internal/cluster/node/shutdown"
)

// components are the values that other packages keep with a node.
type components struct {
	mu sync.Mutex // held while one is made
	by syncmap.Map
}

// Component returns the value kept under key, making it on first use: one per
// node for each package that extends it. Keys are compared with ==; use a type
// of your own. The function must not call Component.
func (n *Node) Component(key any, first func() any) any {
	c := &n.components
	if v, ok := c.by.Load(key); ok {
		return v
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	v, ok := c.by.Load(key)
	if !ok {
		v = first()
		c.by.Store(key, v)
	}
	return v
}

// ErrEnding means that the node is shutting down.
const ErrEnding = actor.Error("troupe: the node is ending")

// OnLeave registers a handoff task. Tasks run concurrently once the node is Leaving, and share
// 17/28 of Config.LeaveWithin. If one fails or times out, the node downs itself instead of exiting,
// so that other nodes wait before taking over its work.
//
// It returns [ErrEnding] if the node is already leaving.
func (n *Node) OnLeave(name string, run func(context.Context) error) error {
	return n.hooked(name, n.hooks.OnLeave(shutdown.Hook{Name: name, Run: run}))
}

// AfterHandoff registers a task that runs once all [Node.OnLeave] tasks have ended, with or without
// an error, and before the node confirms its exit. There a component forwards the messages that
// other components gave it during their handoff. These tasks run side by side, within 2/28 of
// Config.LeaveWithin; an error has the same effect as that of an OnLeave task.
//
// It fails with [ErrEnding] when the node is already leaving.
func (n *Node) AfterHandoff(name string, run func(context.Context) error) error {
	return n.hooked(name, n.hooks.AfterHandoff(shutdown.Hook{Name: name, Run: run}))
}

// OnEnd registers a task that runs at every shutdown, before actors stop and links close. Tasks run
// in order and must not block: after 1/28 of Config.LeaveWithin, shutdown continues without waiting
// for them.
//
// It returns [ErrEnding] if shutdown has begun.
func (n *Node) OnEnd(name string, run func()) error {
	return n.hooked(name, n.hooks.OnEnd(shutdown.EndHook{Name: name, Run: run}))
}

func (n *Node) hooked(name string, added bool) error {
	if !added {
		return fmt.Errorf("join %s to %s: %w", name, n.id.Address, ErrEnding)
	}
	return nil
}

// internals has the operations for Troupe's other packages, which reach it through the bridge in [Node].
type internals struct{}

type bridge = extension.Bridge[internals]

// OpenPort opens a component's named endpoint, which exchanges frames with the port of the same name on other nodes.
// Until it is open, peers that send to it are told so. It fails with [mux.ErrPortTaken] if the name is in use on n.
func (internals) OpenPort(n *Node, name string, h mux.Handler) (*mux.Port, error) {
	return n.mux.Open(name, h, false)
}

// OpenChannels is [internals.OpenPort] for a port whose records travel in channels.
func (internals) OpenChannels(n *Node, name string, h channel.Handler) (*channel.Set, *mux.Port, error) {
	return n.mux.OpenChannels(name, h)
}

// Blocked lists the singletons on this node that have spent more than 30 s on one message, and the
// served actors that have held one remote request for that long. For entities see shard.Region.OverdueWaits.
func (n *Node) Blocked() (waits []Wait) { return n.remote.Blocked() }
