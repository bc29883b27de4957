package task

import (
	"context"
	"errors"
	"sync"

	"github.com/troupe-go/troupe/entity/internal/watch"
	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/internal/entities/work"
)

// errTaskCancelled is the cause with which the context of a cancelled attempt ends.
var errTaskCancelled = errors.New("the task was cancelled")

// cancellations ends the contexts of the cancelled tasks that one executor runs. An entity on this
// node reports its cancellation. One that has moved away cannot, so its claim is watched.
type cancellations struct {
	local func(id string) bool                         // reports whether a task's entity is on this node
	gone  func(ctx context.Context, run work.Run) bool // waits until the claim is gone or ctx ends

	mu       sync.Mutex
	runs     map[string]*cancellable // by the task's ID
	checking bool                    // a goroutine runs findMoved
}

// A cancellable is an attempt that is about to begin, or running.
type cancellable struct {
	run       work.Run
	ctx       context.Context
	cancel    context.CancelCauseFunc
	unwatched bool // its claim is stored, and no goroutine watches that
}

// add returns the context for a run's work. Call it before the claim, and remove after the work.
func (c *cancellations) add(run work.Run) (_ context.Context, remove func()) {
	ctx, cancel := context.WithCancelCause(run.Working)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.runs[run.ID] = &cancellable{run: run, ctx: ctx, cancel: cancel}
	if !c.checking {
		c.checking = true
		go c.findMoved(run.Working)
	}
	return ctx, func() {
		cancel(nil)
		c.mu.Lock()
		defer c.mu.Unlock()
		delete(c.runs, run.ID)
	}
}

// claimed records that a run's claim is stored. Before that, a watch would take the missing claim
// for a cancellation.
func (c *cancellations) claimed(id string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.runs[id].unwatched = true
}

// cancel ends the attempt of a task, if this node is making one.
func (c *cancellations) cancel(id string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if r := c.runs[id]; r != nil {
		r.cancel(errTaskCancelled)
	}
}

// findMoved starts a watch for each attempt whose entity has left this node. It runs as long as
// there are attempts.
func (c *cancellations) findMoved(working context.Context) {
	for more := true; more; {
		if elapsed := wake.Sleep(working, watch.CheckHomesEvery); !elapsed {
			return
		}
		c.mu.Lock()
		for id, r := range c.runs {
			if r.unwatched && !c.local(id) {
				r.unwatched = false
				go func() {
					if c.gone(r.ctx, r.run) {
						r.cancel(errTaskCancelled)
					}
				}()
			}
		}
		more = len(c.runs) > 0
		c.checking = more
		c.mu.Unlock()
	}
}
