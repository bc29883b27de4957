package workflow

import (
	"context"
	"errors"
	"math"
	"runtime"
	"runtime/debug"
	"slices"
	"sync/atomic"
	"time"

	"github.com/troupe-go/troupe/internal/entities/work"
)

// A scheduler runs the branches of one function, one at a time. The function's data belongs to the
// branch that runs, and otherwise to the goroutine that calls run.
type scheduler struct {
	branches []*branch // includes some that have returned, until prune
	active   []*branch // in the same order; lacks those that are queued or idle, from the next review on
	spawned  int
	live     int // those that have not returned
	runnable []*branch
	changed  []*branch // since it was last emptied: those that have blocked, or whose race may be won
	yielded  chan struct{}
	tick     reusedTimer // of run
	current  atomic.Pointer[branch]
	ended    atomic.Bool
	ending   atomic.Pointer[branch] // whose deferred functions run
	alive    context.Context        // until it is ended
	kill     context.CancelFunc
	outage   atomic.Value               // a string; see codecError
	misuse   atomic.Pointer[work.Panic] // the first use of a Ctx on a wrong goroutine
	problem  error                      // stalls the run
}

// A branch is a goroutine of the workflow's function.
type branch struct {
	number   int // in the order of their starts
	parent   *branch
	resume   chan bool // false ends it
	exited   chan struct{}
	mark     stackMark
	waiting  *op
	joiners  []*branch // that have waited for it
	queued   bool      // see permitQueue
	idle     bool      // likewise
	forked   bool      // it has started another branch
	returned bool
	undo     bool // it is part of a compensation
	rank     rank
	own      *moment // the latest that it has waited for itself, or nil

	// cancelled is the order of the event that has led to its cancellation, or 0. It also applies to the
	// branches that this one has started.
	cancelled int
	lostAt    int64 // when it has lost a race, however late the run executes; or 0
	// unsure means that an earlier execution may have begun its next step without storing that.
	unsure bool
	stored int // the highest order of the results that it has waited for

	last     *step  // that it has performed
	selected bool   // it was given to a Select
	read     bool   // it has won one, or its result was read
	got      bool   // its result was read
	added    *trail // the steps that it has passed in a Replay, and that the run had not stored

	failures   *trail   // the failed steps that it has passed
	lastFailed []string // the failed steps that it has waited for since its last other step
	refusals   int      // its latest steps in a row that have returned ErrCancelled
	body       bool     // it runs the function or a compensation, and so cannot be ended
	exiting    bool     // it has ignored its cancellation for too long
}

// storedRefusals is how many cancelled steps in a row a branch stores. More mean that it ignores their errors.
const storedRefusals = 100

var errWrongGoroutine = errors.New("a workflow.Ctx was used inside a step, or on a goroutine other than its branch's; start branches with workflow.Go")

// spawn makes f runnable. A panic stalls the run.
func (s *scheduler) spawn(parent *branch, f func(*branch)) *branch {
	s.spawned++
	b := &branch{number: s.spawned, parent: parent, resume: make(chan bool), exited: make(chan struct{}), mark: newStackMark(), rank: beginning}
	if parent != nil {
		parent.forked = true
		b.undo, b.unsure, b.stored, b.added = parent.undo, parent.unsure, parent.stored, parent.added
		b.failures, b.refusals = parent.failures, parent.refusals
		b.rank = rank{parent.rank.clock, parent.rank.clock}
	}
	s.branches, s.active, s.runnable = append(s.branches, b), append(s.active, b), append(s.runnable, b)
	s.live++
	go withStackMark(b.mark, func() {
		defer close(b.exited)
		returned := false
		defer func() {
			p := recover()
			if s.ended.Load() {
				return
			}
			if p != nil || !returned && !b.exiting {
				s.fail(work.Recovered(p))
			}
			s.finish(b)
			s.yielded <- struct{}{}
		}()
		if <-b.resume {
			f(b)
			returned = true
		}
	})
	return b
}

// finish records that a branch has returned.
func (s *scheduler) finish(b *branch) {
	b.returned = true
	s.live--
	for _, joiner := range b.joiners {
		switch o := joiner.waiting; {
		case o == nil || !slices.Contains(o.branches, b):
		case o.name == "":
			s.wake(joiner)
		default:
			s.changed = append(s.changed, joiner)
			s.activate(joiner)
		}
	}
	b.joiners = nil
}

func (s *scheduler) wake(b *branch) {
	b.waiting = nil
	s.runnable = append(s.runnable, b)
}

// fail stalls the run, unless err is nil. A misuse takes precedence, because it may have caused the error.
func (s *scheduler) fail(err error) {
	if misuse := s.misuse.Load(); misuse != nil {
		err = misuse
	}
	if s.problem == nil {
		s.problem = err
	}
}

func (s *scheduler) noteOutage(err error) {
	if err != nil {
		s.outage.Store(err.Error())
	}
}

// codecError returns why the running branch waits for a codec, or "".
func (s *scheduler) codecError() string {
	text, _ := s.outage.Load().(string)
	return text
}

// enter returns only if the caller is the goroutine of b, and b is running. It may then use the function's data.
func (s *scheduler) enter(b *branch) {
	s.checkRunning(b)
	if !hasStackMark() {
		s.refuse()
	}
}

// checkRunning is enter for a caller that changes nothing, and so may be on any goroutine.
func (s *scheduler) checkRunning(b *branch) {
	if s.ended.Load() {
		runtime.Goexit()
	}
	if s.current.Load() != b || s.misuse.Load() != nil {
		s.refuse()
	}
}

// refuse stalls the run, and ends the calling goroutine. A panic would end the process if the application has
// started that goroutine. Whatever waits for it goes on without its result, so nothing is stored from now on.
func (s *scheduler) refuse() {
	s.misuse.CompareAndSwap(nil, &work.Panic{Value: errWrongGoroutine, Stack: debug.Stack()})
	runtime.Goexit()
}

// block hands control back until o is complete. If the function is ended first, so is the goroutine:
// unlike a panic or an error, the application's code cannot recover from that.
func (s *scheduler) block(b *branch, o *op) {
	b.waiting = o
	if o.name != "" {
		s.changed = append(s.changed, b)
	}
	for _, other := range o.branches {
		if n := len(other.joiners); !other.returned && (n == 0 || other.joiners[n-1] != b) {
			other.joiners = append(other.joiners, b)
		}
	}
	s.yielded <- struct{}{}
	if !<-b.resume {
		runtime.Goexit()
	}
}

// A watchdog is called for each second in which the branches have not all blocked, with the one that
// runs. seconds is 0 while that waits for a codec. Its error abandons them.
type watchdog func(b *branch, seconds int) error

// run runs the branches until all are blocked. After an error, only end may be called. It counts ticks
// and not time, so that a pause of the process is not blamed on them.
func (s *scheduler) run(ctx context.Context, slow watchdog) error {
	if len(s.runnable) == 0 {
		return nil
	}
	tick := s.tick.after(time.Second)
	defer s.tick.stop()
	for seconds, running := 0, s.resumeNext(); running; {
		select {
		case <-s.yielded:
			s.current.Store(nil)
			s.fail(nil)
			running = s.resumeNext()
		case <-ctx.Done():
			return work.ErrStopping
		case <-tick:
			if misuse := s.misuse.Load(); misuse != nil { // the branch may wait for the goroutine that was ended
				return blockedError(misuse.Error())
			}
			tick = s.tick.after(time.Second)
			blamed := 0
			if s.codecError() == "" {
				seconds++
				blamed = seconds
			}
			if err := slow(s.current.Load(), blamed); err != nil {
				return err
			}
		}
	}
	return nil
}

// resumeNext reports whether it has resumed a branch.
func (s *scheduler) resumeNext() bool {
	if len(s.runnable) == 0 || s.problem != nil {
		return false
	}
	if len(s.branches) > 2*s.live+100 {
		s.prune()
	}
	b := s.runnable[0]
	s.runnable = s.runnable[1:]
	s.current.Store(b)
	b.resume <- true
	return true
}

func (s *scheduler) prune() {
	s.branches = slices.DeleteFunc(s.branches, func(b *branch) bool { return b.returned })
	s.active = slices.DeleteFunc(s.active, func(b *branch) bool { return b.returned })
}

// endInBackground is end without its waits.
func (s *scheduler) endInBackground() {
	if s.current.Load() != nil || s.live > 0 {
		go s.end()
		return
	}
	s.ended.Store(true)
	s.kill()
}

// end ends the goroutines, one at a time so that their deferred functions do not race. If a branch was
// abandoned, the others wait for it.
func (s *scheduler) end() {
	s.ended.Store(true)
	s.kill()
	if b := s.current.Load(); b != nil {
		select {
		case <-s.yielded:
		case <-b.exited:
		}
	}
	for _, b := range slices.Backward(s.branches) {
		s.ending.Store(b)
		close(b.resume)
		select {
		case <-b.exited:
		case <-time.After(work.ReturnGrace):
		}
	}
}

// cancellation returns the lowest order at which the branch or an ancestor was cancelled.
func (b *branch) cancellation() (order int, cancelled bool) {
	order = math.MaxInt
	for ; b != nil; b = b.parent {
		if b.cancelled != 0 {
			order, cancelled = min(order, b.cancelled), true
		}
	}
	return order, cancelled
}

// lost returns when the branch, or else its nearest ancestor, has lost a race, or 0.
func (b *branch) lost() (at int64) {
	for ; b != nil && at == 0; b = b.parent {
		at = b.lostAt
	}
	return at
}

func (b *branch) ignoresCancellation() bool { return !b.body && b.refusals >= storedRefusals }

// exit ends the branch's goroutine, on which it is called, as if it had returned.
func (b *branch) exit() {
	b.exiting = true
	runtime.Goexit()
}

// followRefusals counts the result of another branch like that of a step.
func (b *branch) followRefusals(other *branch) {
	if other.refusals == 0 {
		b.refusals = 0
	} else {
		b.refusals++
	}
}

// signal returns the signal that the branch's last step has taken, or nil.
func (b *branch) signal() *signalled {
	if b.last == nil {
		return nil
	}
	return b.last.signal
}

// follow records that b has waited for another branch.
func (b *branch) follow(other *branch) {
	b.unsure = b.unsure && other.unsure
	b.stored = max(b.stored, other.stored)
	if other.lostAt == 0 || other.rank.clock.compare(b.rank.clock) > 0 { // a loser that ends at once delays nothing
		b.rank, b.own = b.rank.after(other.rank), later(b.own, other.own)
	}
	b.added, b.failures = b.added.with(other.added), b.failures.with(other.failures)
}
