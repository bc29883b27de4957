package scheduler

import (
	"strings"
	"testing"
)

func atDepth(depth int, f func()) {
	if depth == 0 {
		f()
		return
	}
	atDepth(depth-1, f)
}

// A dump leaves out the middle of a deep stack.
func TestStackMarkIsFoundAtAnyDepth(t *testing.T) {
	for _, depth := range []int{0, 500} {
		for _, mark := range []stackMark{{0, 1}, newStackMark()} {
			withStackMark(mark, func() {
				atDepth(depth, func() {
					if !mark.onStack() || newStackMark().onStack() {
						t.Errorf("depth %d: %v is not the only mark on its stack", depth, mark)
					}
					if got := new(Stacks).Of(&Branch{mark: mark}); !strings.HasPrefix(got, "running in") {
						t.Errorf("depth %d: the stack of %v is %q", depth, mark, got)
					}
					inherited := make(chan bool)
					go func() { inherited <- mark.onStack() }()
					if <-inherited {
						t.Errorf("depth %d: another goroutine has the mark", depth)
					}
				})
			})
		}
	}
}
