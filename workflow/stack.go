package workflow

import (
	"bytes"
	"fmt"
	"path"
	"runtime"
	"strings"
	"sync"
	"time"
)

// goroutineID returns the number of the calling goroutine in a dump of all stacks.
func goroutineID() (id uint64) {
	var header [40]byte
	for _, c := range bytes.TrimPrefix(header[:runtime.Stack(header[:], false)], []byte("goroutine ")) {
		if c < '0' || c > '9' {
			break
		}
		id = 10*id + uint64(c-'0')
	}
	return id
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
func (s *stacks) of(goroutine uint64) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.dump == "" {
		buffer := make([]byte, min(maxDump, 1<<20+4096*runtime.NumGoroutine()))
		s.dump = "\n" + string(buffer[:runtime.Stack(buffer, true)])
		time.AfterFunc(dumpValid, s.forget)
	}
	_, stack, found := strings.Cut(s.dump, fmt.Sprintf("\ngoroutine %d [", goroutine))
	if !found {
		return "its stack was not found"
	}
	stack, _, _ = strings.Cut(stack, "\n\n")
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
