package scheduler

import (
	"runtime"
	"sync/atomic"
	"time"

	"github.com/troupe-go/troupe/internal/basics/proflabel"
)

// A Runner is the work of a [Task].
type Runner interface {
	// Run takes one turn, and reports whether the task must be queued again. If it ends its goroutine
	// with runtime.Goexit, the task is queued again too.
	Run() (again bool)
}

// A Task is a [Runner] with its place in a run queue. Its owner embeds it, so queueing allocates nothing.
type Task struct {
	Runner Runner // is set before the first call of Ready, and never changes
	next   *Task  // in its run queue, whose lock guards it; nil while the task is not queued
}

// A Scheduler has the run queues and the workers of one actor system. It is safe for concurrent use.
//
// Invariant 2 needs no lock. Ready first queues its task and then reads searching, whereas the searching
// worker first clears searching and then reads the queues. So at least one of them sees the other's
// write, and provides the next searching worker.
type Scheduler struct {
	queues    runQueues
	searching atomic.Bool // a worker is searching, or the goroutine that has set this is providing one
	workers   workerPool
	origin    time.Time    // of now
	helpFrom  atomic.Int64 // the end of the pause after overdue shifts of a [Helper]; a result of now
}

// New returns a Scheduler with a run queue for each processor. It starts workers only when there are tasks.
func New() *Scheduler {
	processors := runtime.GOMAXPROCS(0)
	s := &Scheduler{origin: time.Now()}
	s.queues.init(processors)
	s.workers.init(max(16, 2*processors))
	return s
}

// Ready queues a task that is neither queued nor running. It does not block. isNewChild means that
// another task has created this one, which has never been queued.
func (s *Scheduler) Ready(t *Task, isNewChild bool) {
	s.queues.push(s.queues.local(), t, isNewChild)
	s.ensureSearch()
}

// Close lets the workers end once they are idle. No task may become ready afterwards.
func (s *Scheduler) Close() { s.workers.close() }

// Done returns a channel that is closed when Close has been called and the last worker has ended.
func (s *Scheduler) Done() <-chan struct{} { return s.workers.gone }

// Workers returns the number of workers, including the parked ones.
func (s *Scheduler) Workers() int { return int(s.workers.count.Load()) }

// beginSearch reports whether the caller has set searching, and so must provide the worker.
func (s *Scheduler) beginSearch() bool {
	if s.searching.Load() {
		return false
	}
	return s.searching.CompareAndSwap(false, true)
}

// ensureSearch wakes or starts a worker, unless one is searching.
func (s *Scheduler) ensureSearch() {
	begun := s.beginSearch()
	if !begun {
		return
	}
	woken := s.workers.wake()
	if woken {
		return
	}
	if w := s.workers.add(); w != nil {
		go s.work(w, nil, true)
	}
}

// next returns a worker's next task, or nil if the worker must end.
func (s *Scheduler) next(w *worker, searching bool) *Task {
	for ; ; searching = true {
		var t *Task
		if searching {
			t = s.search(w)
		} else if !s.crowded() {
			t = s.queues.pop(s.home(w))
		}
		if t == nil {
			t = s.linger(w)
		}
		if t != nil {
			if s.needsSearch() {
				s.ensureSearch()
			}
			return t
		}
		searches := s.idle(w)
		if !searches {
			return nil
		}
	}
}

// home returns the queue of a worker's processor. It looks that up only now and then, since Go seldom moves a worker.
func (s *Scheduler) home(w *worker) int {
	if w.turns%16 == 0 {
		w.home = s.queues.local()
	}
	w.turns++
	return w.home
}

func (s *Scheduler) needsSearch() bool { return !s.searching.Load() && !s.queues.empty() }

// idle returns once it is the worker's turn to search, or with false if the worker must end.
func (s *Scheduler) idle(w *worker) (searches bool) {
	if s.needsSearch() {
		searches = s.beginSearch()
	}
	if !searches {
		searches = s.workers.park(w)
	}
	return searches
}

// search ends the calling worker's search, and returns a task or nil.
func (s *Scheduler) search(w *worker) *Task {
	if s.crowded() {
		runtime.Gosched()
	}
	t := s.queues.pop(s.home(w))
	s.searching.Store(false)
	return t
}

// linger yields and searches once more, if that has been finding tasks and no other worker is searching.
func (s *Scheduler) linger(w *worker) *Task {
	pays := w.linger.Pays()
	if !pays {
		return nil
	}
	begun := s.beginSearch()
	if !begun {
		return nil
	}
	runtime.Gosched()
	t := s.search(w)
	w.linger.Paid(t != nil)
	return t
}

// crowded reports whether more workers hold tasks than there are processors, and another is searching. Either tasks
// block, or Go has preempted their workers. For the second case the searching worker yields once, and a worker that
// has run its task leaves the next one to it. Otherwise each preemption would add a worker.
func (s *Scheduler) crowded() bool {
	return s.workers.awake()-1 > len(s.queues.all) && s.searching.Load()
}

// work is a worker's loop. again is a task that has more to do, or nil.
func (s *Scheduler) work(w *worker, again *Task, searching bool) {
	proflabel.Detach()
	var t *Task
	defer func() {
		// A turn that calls runtime.Goexit, as testing.T.FailNow does, ends this goroutine but not its task, nor the worker.
		if t != nil {
			go s.work(w, t, false)
		}
	}()
	for ; ; searching = false {
		if again != nil {
			s.queues.push(w.home, again, false)
		}
		t, again = s.next(w, searching), nil
		if t == nil {
			s.workers.remove()
			return
		}
		if t.Runner.Run() {
			again = t
		}
	}
}
