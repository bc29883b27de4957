package scheduler

import (
	"sync"
	"sync/atomic"
)

// A worker is a goroutine that runs tasks, one after another.
type worker struct {
	wake   chan struct{} // of capacity 1
	below  *worker       // in the stack of parked workers
	linger Linger
	home   int   // see Scheduler.home
	turns  uint8 // counts the calls of Scheduler.home, and may wrap around
}

// A workerPool counts a scheduler's workers, and keeps the idle ones. Parking and waking take no lock.
type workerPool struct {
	// top is a *worker: the top of the stack of parked workers, nil, or &closed. Every package that names an
	// actor.Ctx would compile an atomic.Pointer again.
	top    atomic.Value
	parked atomic.Int32 // the workers in that stack, and those about to enter it
	keep   int32        // how many may be parked; the surplus, left from a time of blocked tasks, ends
	closed worker       // only its address is used

	mu    sync.Mutex    // of changes to count, and of closing
	count atomic.Int32  // includes the parked
	gone  chan struct{} // closed once the pool is closed and has no worker
}

func (p *workerPool) init(keep int) {
	p.keep, p.gone = int32(keep), make(chan struct{})
	p.top.Store((*worker)(nil))
}

// awake returns the number of workers that are running or searching.
func (p *workerPool) awake() int { return int(p.count.Load() - p.parked.Load()) }

// add returns a new worker, or nil if the pool is closed.
func (p *workerPool) add() *worker {
	w := &worker{wake: make(chan struct{}, 1)} // outside the lock, since an allocation may have to help the collector
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.top.Load().(*worker) == &p.closed {
		return nil
	}
	p.count.Add(1)
	return w
}

// remove records that a worker has ended.
func (p *workerPool) remove() {
	p.mu.Lock()
	defer p.mu.Unlock()
	left := p.count.Add(-1)
	if left == 0 && p.top.Load().(*worker) == &p.closed {
		close(p.gone)
	}
}

// park waits for wake. It returns false if the worker must end instead.
func (p *workerPool) park(w *worker) (woken bool) {
	parked := p.parked.Add(1)
	for pushed := false; !pushed; {
		w.below = p.top.Load().(*worker)
		if parked > p.keep || w.below == &p.closed {
			p.parked.Add(-1)
			return false
		}
		pushed = p.top.CompareAndSwap(w.below, w)
	}
	_, woken = <-w.wake
	return woken
}

// wake resumes the worker that has parked last, and reports whether there was one. Calls must not overlap: with a
// single caller, the top cannot be popped and pushed again between the load and the swap.
func (p *workerPool) wake() bool {
	for {
		w := p.top.Load().(*worker)
		if w == nil || w == &p.closed {
			return false
		}
		popped := p.top.CompareAndSwap(w, w.below)
		if popped {
			p.parked.Add(-1)
			w.wake <- struct{}{}
			return true
		}
	}
}

// close lets all workers end. No task may become ready any more.
func (p *workerPool) close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	w := p.top.Swap(&p.closed).(*worker)
	if w == &p.closed {
		return
	}
	for ; w != nil; w = w.below {
		close(w.wake)
	}
	if p.count.Load() == 0 {
		close(p.gone)
	}
}
