package actor

import (
	"sync"

	"github.com/troupe-go/troupe/internal/basics/cell"
	"github.com/troupe-go/troupe/internal/basics/extension"
	"github.com/troupe-go/troupe/internal/basics/syncmap"
)

// A deferred message is one that a task finishes after its handler has returned; see actorhook.Defer. If
// the task cannot, it requeues the message, and ends the incarnation.

// deferCurrent takes the receipt from the current message, which then stays unacknowledged. message is an *M.
func (c *Cell[M]) deferCurrent() (message any, _ extension.Receipt, _ error) { //nolint:unused // called through plainControls
	s := c.current
	if s == nil || s.isStashed() {
		return nil, nil, ErrNoMessage
	}
	receipt := s.receipt
	s.receipt = nil
	return &s.m, receipt, nil
}

// A requeued is a slot of any message type.
type requeued struct {
	m       any
	receipt extension.Receipt
}

// A requeueListener is a receipt that must know that its message will be handled again.
type requeueListener interface{ Requeued() }

// requeuedMessages has a system's requeued messages until their incarnations have ended. They are too
// rare for a field in every cell.
type requeuedMessages struct {
	adding sync.Mutex  // serializes the calls of add, because a cell may have several tasks
	byCell syncmap.Map // *cell.Core to []requeued, oldest first
}

func (all *requeuedMessages) add(c *cell.Core, m any, receipt extension.Receipt) {
	if r, ok := receipt.(requeueListener); ok {
		r.Requeued()
	}
	if t := track(m); !t.IsZero() {
		t.Requeue()
	}
	all.adding.Lock()
	defer all.adding.Unlock()
	stored, _ := all.byCell.Load(c)
	before, _ := stored.([]requeued)
	all.byCell.Store(c, append(before, requeued{m, receipt}))
}

// take removes and returns a cell's messages. The cell has no task left that could add one.
func (all *requeuedMessages) take(c *cell.Core) []requeued {
	stored, _ := all.byCell.LoadAndDelete(c)
	messages, _ := stored.([]requeued)
	return messages
}
