package stack_test

import (
	"runtime/debug"
	"testing"
	"unsafe"

	"github.com/troupe-go/troupe/internal/basics/stack"
)

// deep needs more than a stack of 8 KiB.
//
//go:noinline
func deep(i int) byte {
	var frame [9 << 10]byte
	frame[i] = 1
	return frame[len(frame)-1-i]
}

// A compiler that optimized the unused frame away would make Grow useless without any other sign.
func TestTheStackDoesNotMoveAfterGrow(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(-1)) // a collection may shrink the stack
	moved := make(chan bool)
	go func() {
		stack.Grow()
		var local byte
		before := uintptr(unsafe.Pointer(&local))
		local = deep(0)
		moved <- uintptr(unsafe.Pointer(&local)) != before
	}()
	if <-moved {
		t.Error("a call with a frame of 9 KiB has moved the stack, want room for it after Grow")
	}
}
