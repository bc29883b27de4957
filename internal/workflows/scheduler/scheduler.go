// Package scheduler runs the branches of a workflow's function as coroutines.
//
// Each [Branch] is a goroutine, but only one runs at a time. It runs until it returns or blocks on
// an [Op], and then hands control back to the caller of [Scheduler.Run]. Control passes through
// channels, so whichever goroutine has it may use the function's data without a lock.
// [Scheduler.Enter] keeps all other goroutines out.
//
// The scheduler does not decide when an Op ends; package planner does. It knows nothing of the
// store.
package scheduler

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"path"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/troupe-go/troupe/internal/basics/codecwait"
	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/internal/entities/work"
)

// A Scheduler runs the branches of one function, one at a time. The function's data belongs to the
// branch that runs, and otherwise to the goroutine that calls Run.
type Scheduler struct {
	Branches []*Branch // includes some that have returned, until prune
	Active   []*Branch // in the same order; lacks those that are queued or idle, from the next review on
	spawned  int
	Live     int // those that have not returned
	runnable []*Branch
	Changed  []*Branch // since it was last emptied: those that have blocked, or whose race may be won
	yielded  chan struct{}
	tick     *time.Timer // of Run
	current  atomic.Pointer[Branch]
	ended    atomic.Bool
	ending   atomic.Pointer[Branch] // whose deferred functions run
	alive    context.Context        // until it is ended
	kill     context.CancelFunc
	Misuse   atomic.Pointer[work.Panic] // the first use of a Ctx on a wrong goroutine
	Problem  error                      // stalls the run
}

var errWrongGoroutine = errors.New("a workflow.Ctx was used inside a step, or on a goroutine other than its branch's; start branches with workflow.Go")

// Init prepares a zero scheduler.
func (s *Scheduler) Init() {
	s.yielded, s.tick = make(chan struct{}, 1), time.NewTimer(time.Second)
	s.alive, s.kill = context.WithCancel(context.Background())
}

// Spawn makes f runnable. A panic stalls the run.
func (s *Scheduler) Spawn(parent *Branch, f func(*Branch)) *Branch {
	s.spawned++
	b := &Branch{number: s.spawned, parent: parent, resume: make(chan bool), exited: make(chan struct{}), mark: newStackMark(), Rank: Beginning}
	if parent != nil {
		parent.Forked = true
		b.Compensating, b.Unsure, b.Stored, b.Added = parent.Compensating, parent.Unsure, parent.Stored, parent.Added
		b.Failures, b.Refusals, b.Shielded = parent.Failures, parent.Refusals, parent.Shielded
		b.Rank = Rank{parent.Rank.Clock, parent.Rank.Clock}
	}
	s.Branches, s.Active, s.runnable = append(s.Branches, b), append(s.Active, b), append(s.runnable, b)
	s.Live++
	go withStackMark(b.mark, func() {
		defer close(b.exited)
		returned := false
		defer func() {
			p := recover()
			if s.ended.Load() {
				return
			}
			if p != nil || !returned && !b.Exiting {
				s.Fail(work.Recovered(p))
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
func (s *Scheduler) finish(b *Branch) {
	b.Returned = true
	s.Live--
	for _, joiner := range b.joiners {
		switch o := joiner.Waiting; {
		case o == nil || !slices.Contains(o.Branches, b):
		case o.Name == "":
			s.Wake(joiner)
		default:
			s.Changed = append(s.Changed, joiner)
			s.Activate(joiner)
		}
	}
	b.joiners = nil
}

// Wake ends a branch's wait, so that [Scheduler.Run] resumes it.
func (s *Scheduler) Wake(b *Branch) {
	b.Waiting = nil
	s.runnable = append(s.runnable, b)
}

// Fail stalls the run, unless err is nil. A misuse takes precedence, because it may have caused the error.
func (s *Scheduler) Fail(err error) {
	if misuse := s.Misuse.Load(); misuse != nil {
		err = misuse
	}
	if s.Problem == nil {
		s.Problem = err
	}
}

// AwaitCodec repeats a call of the running branch while a codec is unavailable. The other branches wait too, so
// nothing changes their order.
func (s *Scheduler) AwaitCodec(b *Branch, call func() error) error {
	s.CheckRunning(b)
	b.outage.Store("its call has not returned")
	err := codecwait.Retry(s.alive, b.noteOutage, call)
	b.outage.Store("")
	s.CheckRunning(b)
	return err
}

// Silent reports whether the calling goroutine is a branch that has seen no result beyond the order passed, or one
// that runs its deferred calls after a suspension. Any goroutine may call it.
func (s *Scheduler) Silent(passed int) bool {
	b := s.current.Load()
	if s.ended.Load() {
		b = s.ending.Load()
		return b != nil && b.mark.onStack()
	}
	return b != nil && passed > 0 && b.mark.onStack() && b.Stored <= passed
}

func (b *Branch) noteOutage(err error) {
	if err != nil {
		b.outage.Store(err.Error())
	}
}

// CodecError returns why the branch waits for a codec, or "". Any goroutine may call it.
func (b *Branch) CodecError() string {
	text, _ := b.outage.Load().(string)
	return text
}

// Enter returns only if the caller is the goroutine of b, and b is running. It may then use the function's data.
func (s *Scheduler) Enter(b *Branch) {
	s.CheckRunning(b)
	if !hasStackMark() {
		s.refuse()
	}
}

// CheckRunning is Enter for a caller that changes nothing, and so may be on any goroutine.
func (s *Scheduler) CheckRunning(b *Branch) {
	if s.ended.Load() {
		runtime.Goexit()
	}
	if s.current.Load() != b || s.Misuse.Load() != nil {
		s.refuse()
	}
}

// refuse stalls the run, and ends the calling goroutine. A panic would end the process if the application has
// started that goroutine. Whatever waits for it goes on without its result, so nothing is stored from now on.
func (s *Scheduler) refuse() {
	s.Misuse.CompareAndSwap(nil, &work.Panic{Value: errWrongGoroutine, Stack: debug.Stack()})
	runtime.Goexit()
}

// Block hands control back until o is complete. If the function is ended first, so is the goroutine:
// unlike a panic or an error, the application's code cannot recover from that.
func (s *Scheduler) Block(b *Branch, o *Op) {
	b.Waiting = o
	if o.Name != "" {
		s.Changed = append(s.Changed, b)
	}
	for _, other := range o.Branches {
		if n := len(other.joiners); !other.Returned && (n == 0 || other.joiners[n-1] != b) {
			other.joiners = append(other.joiners, b)
		}
	}
	s.yielded <- struct{}{}
	if !<-b.resume {
		runtime.Goexit()
	}
}

// A Watchdog is called for each second in which the branches have not all blocked, with the one that
// runs. seconds is 0 while that waits for a codec. Its error abandons them.
type Watchdog func(b *Branch, seconds int) error

// Run runs the branches until all are blocked. After an error, only End may be called. It counts ticks
// and not time, so that a pause of the process is not blamed on them.
func (s *Scheduler) Run(ctx context.Context, slow Watchdog) error {
	if len(s.runnable) == 0 {
		return nil
	}
	s.tick.Reset(time.Second)
	defer s.tick.Stop()
	for seconds, running := 0, s.resumeNext(); running; {
		select {
		case <-s.yielded:
			s.current.Store(nil)
			s.Fail(nil) // notices a misuse
			running = s.resumeNext()
		case <-ctx.Done():
			return work.ErrStopping
		case <-s.tick.C:
			if misuse := s.Misuse.Load(); misuse != nil { // the branch may wait for the goroutine that was ended
				return BlockedError(misuse.Error())
			}
			s.tick.Reset(time.Second)
			blamed := 0
			if s.current.Load().CodecError() == "" {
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
func (s *Scheduler) resumeNext() bool {
	if len(s.runnable) == 0 || s.Problem != nil {
		return false
	}
	if len(s.Branches) > 2*s.Live+100 {
		s.prune()
	}
	b := s.runnable[0]
	s.runnable = s.runnable[1:]
	s.current.Store(b)
	b.resume <- true
	return true
}

func (s *Scheduler) prune() {
	s.Branches = slices.DeleteFunc(s.Branches, func(b *Branch) bool { return b.Returned })
	s.Active = slices.DeleteFunc(s.Active, func(b *Branch) bool { return b.Returned })
}

// EndInBackground is End without its waits.
func (s *Scheduler) EndInBackground() {
	if s.current.Load() != nil || s.Live > 0 {
		go s.End()
		return
	}
	s.ended.Store(true)
	s.kill()
}

// End ends the goroutines, one at a time so that their deferred functions do not race. If a branch was
// abandoned, the others wait for it.
func (s *Scheduler) End() {
	s.ended.Store(true)
	s.kill()
	if b := s.current.Load(); b != nil {
		select {
		case <-s.yielded:
		case <-b.exited:
		}
	}
	for _, b := range slices.Backward(s.Branches) {
		s.ending.Store(b)
		close(b.resume)
		wake.Pause(b.exited, work.ReturnGrace)
	}
}

// Activate has the planner look at a branch that is not queued.
func (s *Scheduler) Activate(b *Branch) {
	b.Idle = false
	i, listed := slices.BinarySearchFunc(s.Active, b, byNumber)
	if !listed {
		s.Active = slices.Insert(s.Active, i, b)
	}
}

func byNumber(a, b *Branch) int { return cmp.Compare(a.number, b.number) }

// A BlockedError means that a branch does not hand control back. It may still be running, and keeps
// the function's data.
type BlockedError string

func (e BlockedError) Error() string { return string(e) }

// A stackMark identifies a goroutine in a dump of stacks. Reading the goroutine's own number would cost each
// branch a traceback under the runtime's print lock.
//
// An array is never passed in registers, so a dump shows its exact value among a function's arguments.
type stackMark [2]uint32

func newStackMark() stackMark { return stackMark{rand.Uint32(), rand.Uint32()} }

// withStackMark calls f with the mark on its stack.
//
//go:noinline
func withStackMark(_ stackMark, f func()) { f() }

func (m stackMark) frame() string { return fmt.Sprintf(".withStackMark({%#x, %#x}", m[0], m[1]) }

// onStack reports whether the calling goroutine has the mark.
func (m stackMark) onStack() bool { return strings.Contains(string(debug.Stack()), m.frame()) }

// markedCall is the return address that every stack with a mark has.
var markedCall = func() uintptr {
	var pc [1]uintptr
	withStackMark(stackMark{}, func() { runtime.Callers(2, pc[:]) })
	return pc[0]
}()

// hasStackMark reports whether the calling goroutine has any mark. It is much cheaper than onStack.
func hasStackMark() bool {
	var calls [32]uintptr
	for skip := 0; ; skip += len(calls) {
		n := runtime.Callers(skip, calls[:])
		found := slices.Contains(calls[:n], markedCall)
		if found || n < len(calls) {
			return found
		}
	}
}

// Stacks finds the stacks of branches that do not hand control back. A dump stops the process, so those
// that ask at about the same time share one.
type Stacks struct {
	mu   sync.Mutex
	dump string
}

const (
	maxDump   = 64 << 20
	dumpValid = 2 * time.Second
)

// Of returns a branch's state and its innermost calls on one line.
func (s *Stacks) Of(b *Branch) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.dump == "" {
		buffer := make([]byte, min(maxDump, 1<<20+4096*runtime.NumGoroutine()))
		s.dump = "\n" + string(buffer[:runtime.Stack(buffer, true)])
		time.AfterFunc(dumpValid, s.forget)
	}
	before, _, found := strings.Cut(s.dump, b.mark.frame())
	if !found {
		return "its stack was not found"
	}
	header := strings.LastIndex(before, "\ngoroutine ")
	_, stack, _ := strings.Cut(before[header:], "[")
	return briefStack(stack)
}

func (s *Stacks) forget() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.dump = ""
}

// briefStack shortens a stack that begins with the goroutine's state.
func briefStack(stack string) string {
	const maxFrames = 12
	lines := strings.Split(stack, "\n")
	state := lines[0][:max(strings.IndexAny(lines[0], ",](")-1, 0)+1]
	var frames []string
	for i := 1; i+1 < len(lines) && len(frames) < maxFrames; i += 2 {
		function := lines[i][:max(strings.LastIndex(lines[i], "("), 0)]
		file, _, _ := strings.Cut(strings.TrimSpace(lines[i+1]), " +0x")
		if function != "" && !strings.Contains(function, "troupe/workflow.") && !strings.Contains(function, "troupe/internal/workflows/") {
			frames = append(frames, fmt.Sprintf("%s (%s)", path.Base(function), path.Base(file)))
		}
	}
	return strings.TrimSpace(state) + " in " + strings.Join(frames, ", called by ")
}
