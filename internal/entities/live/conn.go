package live

import (
	"cmp"
	"errors"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/troupe-go/troupe/internal/basics/observe"
)

// ErrDeleted ends the connections of an entity that was deleted.
var ErrDeleted = errors.New("the entity was deleted")

var errClosed = errors.New("the connection is closed")

// A Push is shared by the connections of one node that get it.
type Push struct {
	Name string // empty for a reset
	Data []byte // encoded with the entity's codec

	queues atomic.Int32 // that have it
	once   sync.Once
	frame  []byte
}

// Frame returns what encode has returned for this push, and calls it only once.
func (p *Push) Frame(encode func() []byte) []byte {
	p.once.Do(func() { p.frame = encode() })
	return p.frame
}

func (p *Push) size() int { return entryBytes + len(p.Data) }

// A Conn is a connection's queue of pushes. It is safe for concurrent use.
type Conn struct {
	pushes []string // the names of those that it takes
	ready  func()
	meter  *observe.Meter
	budget *Budget
	leave  func()
	key    string

	decodeReason func([]byte) error
	suspended    atomic.Bool // it waits to be admitted again

	mu    sync.Mutex
	queue []*Push
	bytes int
	begun bool  // it has had its first reset
	err   error // follows the queue
}

// Next returns the next push or reset, or nil if none waits. The first is a reset. An error ends the connection.
func (c *Conn) Next() (*Push, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.queue) == 0 {
		return nil, c.err
	}
	return c.popLocked(), nil
}

// Key identifies the connection in the cluster.
func (c *Conn) Key() string { return c.key }

// Ended reports whether an error follows the queue.
func (c *Conn) Ended() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.err != nil
}

// Admitted reports whether the connection may see its entity's state. A reset follows each change to true.
func (c *Conn) Admitted() bool { return !c.suspended.Load() && !c.Ended() }

// Close takes the connection off its entity's list, without waiting for that. Call it also after an error.
func (c *Conn) Close() {
	c.mu.Lock()
	again := errors.Is(c.err, errClosed)
	c.err = errClosed
	c.dropLocked()
	c.mu.Unlock()
	if !again {
		c.budget.remove(c)
		c.meter.Connections.Add(-1)
		c.leave()
	}
}

func (c *Conn) popLocked() *Push {
	p := c.queue[0]
	c.queue[0] = nil
	if len(c.queue) == 1 && cap(c.queue) <= 4 { // keeps a small array for the next
		c.queue = c.queue[:0]
	} else if len(c.queue) == 1 {
		c.queue = nil
	} else {
		c.queue = c.queue[1:]
	}
	c.bytes -= p.size()
	c.budget.release(p)
	return p
}

func (c *Conn) dropLocked() (pushes uint64) {
	for len(c.queue) > 0 {
		p := c.popLocked()
		if p.Name != "" {
			pushes++
		}
	}
	return pushes
}

// add queues a push or a reset.
func (c *Conn) add(p *Push) {
	if p.Name != "" && !slices.Contains(c.pushes, p.Name) {
		return
	}
	c.mu.Lock()
	wasEmpty := len(c.queue) == 0
	if c.err == nil {
		if c.bytes+p.size() > maxQueued {
			c.overflowLocked()
		}
		c.appendLocked(p)
	}
	c.mu.Unlock()
	if wasEmpty {
		c.ready()
	}
}

func (c *Conn) appendLocked(p *Push) {
	if p.Name == "" && len(c.queue) > 0 && c.queue[len(c.queue)-1].Name == "" {
		return
	}
	if p.Name == "" && c.begun {
		c.meter.Resets.Add(1)
	}
	c.begun = true
	c.queue = append(c.queue, p)
	c.bytes += p.size()
	c.budget.hold(p)
}

// overflowLocked replaces the queue by a reset.
func (c *Conn) overflowLocked() {
	if len(c.queue) > 0 {
		dropped := c.dropLocked()
		c.meter.DroppedPushes.Add(dropped)
		c.appendLocked(new(Push))
	}
}

// End has an error follow the pushes that are queued.
func (c *Conn) End(err error) {
	c.mu.Lock()
	c.err = cmp.Or(c.err, err)
	c.mu.Unlock()
	c.ready()
}
