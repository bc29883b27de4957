package control

import (
	"sync/atomic"

	"github.com/troupe-go/troupe/internal/basics/observe"
)

// A status is what a [Loop] publishes. Only the loop writes it, and any goroutine may read it.
type status struct {
	hosts      atomic.Bool // this node has the role
	registered atomic.Bool
	disagrees  atomic.Bool // the coordinator declares the type differently: what waits here can go nowhere
	trouble    atomic.Pointer[[]OverdueWait]
	peers      atomic.Pointer[[]observe.Peer]
	overdue    atomic.Uint64
}

// Hosts reports whether this node has the type's role.
func (c *status) Hosts() bool { return c.hosts.Load() }

// Registered reports whether the authority knows this node.
func (c *status) Registered() bool { return c.registered.Load() }

// Disagrees reports whether the authority declares the type differently.
func (c *status) Disagrees() bool { return c.disagrees.Load() }

// Overdue returns how many waits have been overdue so far.
func (c *status) Overdue() uint64 { return c.overdue.Load() }

// OverdueWaits are those of the last look.
func (c *status) OverdueWaits() []OverdueWait {
	if t := c.trouble.Load(); t != nil {
		return *t
	}
	return nil
}

// Peers returns the other nodes that the type needs, as of at most a second ago. It does not block.
func (c *status) Peers() []observe.Peer {
	if peers := c.peers.Load(); peers != nil {
		return *peers
	}
	return nil
}
