package workflow

import (
	"fmt"
	"math/rand/v2"
	"path"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"time"
)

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

// stacks finds the stacks of branches that do not hand control back. A dump stops the process, so those
// that ask at about the same time share one.
type stacks struct {
	mu   sync.Mutex
	dump string
}

const (
	maxDump   = 64 << 20
	dumpValid = 2 * time.Second
)

// of returns a goroutine's state and its innermost calls on one line.
func (s *stacks) of(goroutine stackMark) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.dump == "" {
		buffer := make([]byte, min(maxDump, 1<<20+4096*runtime.NumGoroutine()))
		s.dump = "\n" + string(buffer[:runtime.Stack(buffer, true)])
		time.AfterFunc(dumpValid, s.forget)
	}
	before, _, found := strings.Cut(s.dump, goroutine.frame())
	if !found {
		return "its stack was not found"
	}
	header := strings.LastIndex(before, "\ngoroutine ")
	_, stack, _ := strings.Cut(before[header:], "[")
	return briefStack(stack)
}

func (s *stacks) forget() {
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
		if function != "" && !strings.Contains(function, "troupe/workflow.") {
			frames = append(frames, fmt.Sprintf("%s (%s)", path.Base(function), path.Base(file)))
		}
	}
	return strings.TrimSpace(state) + " in " + strings.Join(frames, ", called by ")
}
