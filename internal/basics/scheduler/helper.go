package scheduler

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/troupe-go/troupe/internal/basics/proflabel"
)

const (
	// helpFor is how long a helper begins turns. For more work, other processors are worth their wake-up.
	helpFor = 500 * time.Microsecond
	// overdueAfter is how long a shift may keep the tasks from the workers, and the helper from its duties.
	overdueAfter = time.Millisecond
	// An overdue shift is followed by a pause of pauseFactor times its length, so such shifts take little of
	// a system's time. Pauses begin only beyond pauseCredit, because a busy machine also delays quick turns.
	pauseFactor = 200
	pauseCredit = 2 * time.Second
	// A turn that computes, or waits in a system call, also holds up the timer, until Go takes its processor
	// away. Such a delay is noticeable, so it is followed by a long pause at once.
	noticeable = 8 * time.Millisecond
	longPause  = time.Minute
)

// Duties are the other work of a [Helper]'s goroutine. Only Flush may block.
type Duties interface {
	// Hold begins a shift. It may keep the tasks' output from being sent until Flush or Release.
	Hold()
	// Flush sends that output on the helper's goroutine.
	Flush()
	// Release has that output sent by another goroutine, because the shift is overdue.
	Release()
	// Replace starts a goroutine that continues in place of the helper's.
	Replace()
}

// A Helper lets a goroutine run the tasks that it has just made ready, such as the reader of a connection.
// Waking a worker's thread costs more than several short turns.
//
// During a shift the helper counts as the searching worker, so no worker is woken. If a shift is overdue,
// a timer ends it, and has the helper's goroutine replaced if that is in a turn. The states are:
//
//	off -> queueing       Begin
//	queueing -> working   Work
//	queueing -> off       the shift is overdue
//	working -> flushing   no task is left, or helpFor has passed; the workers take over
//	working -> off        the shift is overdue, and the goroutine is replaced
//	flushing -> off       the output is sent; or the shift is overdue, and the goroutine is replaced
type Helper struct {
	scheduler *Scheduler
	duties    Duties
	replaced  atomic.Uint32 // counts the goroutines that were replaced

	mu    sync.Mutex
	state shiftState
	began time.Duration // of the latest shift, by Scheduler.now
	timer *time.Timer
	trial trial
}

type shiftState uint8

const (
	off shiftState = iota
	queueing
	working
	flushing
)

// A trial lets a helper pass over more and more shifts while they do not pay. A shift pays if it finds tasks, and
// has time for all of them.
type trial struct {
	misses int // in a row, up to maxMisses
	skips  int // that are left before the next shift
}

const maxMisses = 10 // 256 skips

func (t *trial) isDue() bool {
	t.skips = max(t.skips-1, -1)
	return t.skips < 0
}

func (t *trial) note(hasPaid bool) {
	t.misses = min(t.misses+1, maxMisses)
	if hasPaid {
		t.misses = 0
	}
	t.skips = 1 << t.misses / 4
}

// NewHelper returns a helper for one goroutine at a time.
func (s *Scheduler) NewHelper(d Duties) *Helper { return &Helper{scheduler: s, duties: d} }

// Begin precedes calls that may make tasks ready. If it begins a shift, Work must follow them.
func (h *Helper) Begin() (hasBegun bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if isDue := h.trial.isDue(); !isDue {
		return false
	}
	s := h.scheduler
	now := s.now()
	if now < time.Duration(s.helpFrom.Load()) {
		return false
	}
	if begun := s.beginSearch(); !begun {
		return false
	}
	h.state, h.began = queueing, now
	h.duties.Hold()
	// The timer is never stopped. Setting a stopped one would wake another thread, which must watch it.
	if h.timer == nil {
		h.timer = time.AfterFunc(overdueAfter, h.check)
	} else {
		h.timer.Reset(overdueAfter)
	}
	return true
}

// Work runs the queued tasks, and ends the shift. If the calling goroutine has been replaced meanwhile,
// it must end without touching its duties. A turn may also end it with runtime.Goexit.
func (h *Helper) Work() (isReplaced bool) {
	own := h.replaced.Load()
	began, isOnShift := h.startWork()
	if !isOnShift {
		return false
	}
	proflabel.Detach()
	s, home, turns := h.scheduler, h.scheduler.queues.local(), 0
	for h.replaced.Load() == own && s.now()-began < helpFor {
		t := s.queues.pop(home)
		if t == nil {
			break
		}
		if s.needsSearch() { // the timer has ended the shift, and may have found the queue locked by pop
			s.ensureSearch()
		}
		s.run(t)
		turns++
	}
	if goesOn := h.endWork(own, turns > 0 && s.queues.empty()); !goesOn {
		return true
	}
	h.duties.Flush()
	return h.endFlush(own)
}

func (h *Helper) startWork() (began time.Duration, isOnShift bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.state == queueing {
		h.state = working
	}
	return h.began, h.state == working
}

func (h *Helper) endWork(own uint32, hasPaid bool) (goesOn bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.replaced.Load() != own {
		return false
	}
	h.state = flushing
	if now := h.scheduler.now(); now-h.began >= overdueAfter { // a turn has held up the timer
		h.scheduler.pauseHelp(now, now-h.began)
	}
	h.trial.note(hasPaid)
	h.scheduler.endSearch()
	return true
}

func (h *Helper) endFlush(own uint32) (isReplaced bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	isReplaced = h.replaced.Load() != own
	if !isReplaced {
		h.state = off
	}
	return isReplaced
}

// check ends an overdue shift. If a later one has begun, that has set the timer again.
func (h *Helper) check() {
	h.mu.Lock()
	defer h.mu.Unlock()
	s := h.scheduler
	now := s.now()
	if h.state == off || now-h.began < overdueAfter {
		return
	}
	s.pauseHelp(now, now-h.began)
	if h.state != flushing {
		s.endSearch()
	}
	h.duties.Release()
	if h.state != queueing {
		h.replaced.Add(1)
		h.duties.Replace()
	}
	h.state = off
	h.trial.note(false)
}

func (s *Scheduler) now() time.Duration { return time.Since(s.origin) }

// pauseHelp follows an overdue shift. If two helpers call it at once, one pause may be lost, which is harmless.
func (s *Scheduler) pauseHelp(now, shift time.Duration) {
	until := max(time.Duration(s.helpFrom.Load()), now-pauseCredit) + pauseFactor*shift
	if shift >= noticeable {
		until = now + longPause
	}
	s.helpFrom.Store(int64(until))
}

// endSearch follows a helper's search, and provides a worker for the tasks that are left.
func (s *Scheduler) endSearch() {
	s.searching.Store(false)
	if s.needsSearch() {
		s.ensureSearch()
	}
}

// run gives a task a turn outside a worker.
func (s *Scheduler) run(t *Task) {
	again := true // also after runtime.Goexit
	defer func() {
		if again {
			s.Ready(t, false)
		}
	}()
	again = t.Runner.Run()
}
