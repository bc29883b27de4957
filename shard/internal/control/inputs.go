package control

import (
	"log/slog"
	"sync/atomic"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/basics/drops"
	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/shard/internal/protocol"
	"github.com/troupe-go/troupe/shard/internal/region"
)

// inputs are the ways in which other goroutines reach a [Loop]. Their methods are safe for concurrent use.
type inputs struct {
	drop     func(reason string)
	warnings *drops.Log

	markers  chan region.Input
	inbox    chan received
	views    *wake.Latest[troupe.View]
	posts    *wake.List[region.Input]
	queries  chan func()
	retrying atomic.Bool // a lane or mailbox was full

	stopping chan struct{}
	stopped  chan struct{}
}

func (c *inputs) init(cfg Config) {
	c.drop, c.warnings = cfg.Drop, cfg.Warnings
	c.markers, c.inbox, c.queries = make(chan region.Input, InboxSize), make(chan received, InboxSize), make(chan func())
	c.views, c.posts = wake.NewLatest[troupe.View](), wake.NewList[region.Input]()
	c.stopping, c.stopped = make(chan struct{}), make(chan struct{})
}

// Mark takes a marker from a lane of messages; it waits while too many wait.
func (c *inputs) Mark(in region.Input) {
	select {
	case c.markers <- in:
	case <-c.stopping:
	case <-c.stopped:
	}
}

// take queues a control message, or drops it if the inbox is full.
func (c *inputs) take(w received) {
	select {
	case c.inbox <- w:
	default:
		c.drop(DropBusy)
	}
}

// Receive decodes and queues a control frame.
func (c *inputs) Receive(from troupe.ID, frame []byte) {
	msg, err := protocol.Decode(frame)
	if err != nil {
		c.drop(DropControl)
		c.warnings.Warn("control message dropped", DropControl, slog.Any("from", from), slog.Any("error", err))
		return
	}
	c.take(received{from, msg})
}

// Note tells the core of a stale route, unless too much waits: the next message
// that comes by it tells again.
func (c *inputs) Note(in region.StaleRoute) {
	select {
	case c.markers <- in:
	default:
		c.drop(DropStaleNote)
	}
}

// Post takes what this node has to say. It never blocks.
func (c *inputs) Post(in region.Input) { c.posts.Add(in) }

// Retry has the loop come back soon to what a full lane or mailbox stopped.
func (c *inputs) Retry() {
	if c.retrying.CompareAndSwap(false, true) {
		c.posts.Signal()
	}
}

// Stop ends the loop and waits for it.
func (c *inputs) Stop() {
	close(c.stopping)
	<-c.stopped
}

// Query runs f on the loop, where it may use the cores; false when the loop has
// ended. It must not be called from the loop.
func (c *inputs) Query(f func(now time.Time)) bool {
	ran := make(chan struct{})
	select {
	case c.queries <- func() { defer close(ran); f(time.Now()) }:
		<-ran
		return true
	case <-c.stopped:
		return false
	}
}

// Wake makes the loop recompute its next deadline.
func (c *inputs) Wake() { c.posts.Signal() }

// NoPort reports that a node has not joined the type.
func (c *inputs) NoPort(from troupe.ID) { c.take(received{from: from}) }

// SetView passes on a new membership view.
func (c *inputs) SetView(v *troupe.View) { c.views.Set(v) }

// View returns the latest membership view, or nil.
func (c *inputs) View() *troupe.View { return c.views.Load() }

// Stopped is closed when the loop has ended.
func (c *inputs) Stopped() <-chan struct{} { return c.stopped }
