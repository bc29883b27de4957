package scheduler

import (
	"math"
	"runtime"
	"sync"
	"sync/atomic"
)

// runQueues has a run queue for each processor. They are served in rounds: in each, a queue gets as many turns as it
// had tasks when the round began. A worker takes its own queue's turns and then steals those of the others, so a task
// waits about as long as in one common queue, even if no worker runs on its processor.
//
// A locked queue is passed over as if it were empty, so a preempted goroutine holds up no other queue. In return, the
// caller of push or pop must afterwards have a worker search, unless all queues are empty.
type runQueues struct {
	all      []processorQueue // fixed after init
	indexes  sync.Pool        // of *int; see local
	assigned atomic.Uint32    // counts the indexes that the pool has been given

	_     cacheLine
	round atomic.Uint64 // the current one; it starts at 1, because the state 0 is queueEmpty
	_     cacheLine
}

// A cacheLine keeps apart the fields that different processors write.
type cacheLine [64]byte

// A processorQueue is a run queue with its lock and its share of the current round.
type processorQueue struct {
	index int           // in runQueues.all
	state atomic.Uint64 // queueEmpty, queueLocked, or the round of its next turn

	// The goroutine that has set queueLocked owns these.
	tasks  runQueue
	length int    // of tasks
	round  uint64 // for which turns was set
	turns  int    // that are left in that round; at most length
	_      cacheLine
}

const (
	queueEmpty  = 0
	queueLocked = math.MaxUint64
)

// lockedRetries is how often pop looks again at a locked queue, which costs less than parking and being woken.
const lockedRetries = 32

func (r *runQueues) init(processors int) {
	r.all = make([]processorQueue, processors)
	for i := range r.all {
		r.all[i].index = i
	}
	r.round.Store(1)
	r.indexes.New = func() any { return &r.all[r.assigned.Add(1)%uint32(processors)].index }
}

// local returns the index of the calling processor's queue. Go does not name its processors, but a sync.Pool keeps a
// value for each. Two of them may get the same queue, which only costs time.
func (r *runQueues) local() int {
	if len(r.all) <= 2 { // the lookup would cost more than taking the second queue whenever the first is locked
		return 0
	}
	index := r.indexes.Get().(*int)
	r.indexes.Put(index)
	return *index
}

// at returns a queue by an index below twice their number.
func (r *runQueues) at(i int) *processorQueue {
	if i >= len(r.all) {
		i -= len(r.all)
	}
	return &r.all[i]
}

// empty reports whether no unlocked queue has a task. The holder of a lock looks after its queue.
func (r *runQueues) empty() bool {
	for i := range r.all {
		if state := r.all[i].state.Load(); state != queueEmpty && state != queueLocked {
			return false
		}
	}
	return true
}

// push adds a task to the queue home, or to the next that is not locked.
func (r *runQueues) push(home int, t *Task, isNewChild bool) {
	for {
		for i := range r.all {
			q := r.at(home + i)
			locked := r.tryLock(q, q.state.Load())
			if locked {
				q.tasks.push(t, isNewChild)
				q.length++
				q.unlock()
				return
			}
		}
		runtime.Gosched()
	}
}

// pop returns the next task, or nil if each queue is empty or locked.
func (r *runQueues) pop(home int) *Task {
	for retries := 0; retries < lockedRetries; {
		round := r.round.Load()
		anyLocked, anyLater := false, false
		for i := range r.all {
			q := r.at(home + i)
			switch state := q.state.Load(); {
			case state == queueEmpty:
			case state != queueLocked && state > round:
				anyLater = true
			default:
				locked := r.tryLock(q, state)
				if locked {
					return q.popAndUnlock()
				}
				anyLocked = true
			}
		}
		switch {
		case anyLater:
			r.round.CompareAndSwap(round, round+1)
		case anyLocked:
			retries++
		default:
			return nil
		}
	}
	return nil
}

// tryLock locks a queue that still has the given state, and gives it its turns if the round is new to it.
func (r *runQueues) tryLock(q *processorQueue, state uint64) bool {
	if state == queueLocked {
		return false
	}
	locked := q.state.CompareAndSwap(state, queueLocked)
	if !locked {
		return false
	}
	if round := r.round.Load(); q.round != round {
		q.round, q.turns = round, q.length
	}
	return true
}

// popAndUnlock takes a turn. A queue whose state was at most the current round has one.
func (q *processorQueue) popAndUnlock() *Task {
	t := q.tasks.pop()
	q.turns--
	q.length--
	q.unlock()
	return t
}

// unlock publishes the round in which the queue has its next turn.
func (q *processorQueue) unlock() {
	switch {
	case q.length == 0:
		q.state.Store(queueEmpty)
	case q.turns == 0:
		q.state.Store(q.round + 1)
	default:
		q.state.Store(q.round)
	}
}
