// Package stack lets a short-lived goroutine get its stack in one step.
//
// Go starts a goroutine with a small stack, and doubles it whenever it is full. Each time it visits
// every frame to adjust its pointers. A goroutine that lives for one commit pays for that several
// times, deep in its calls. With only a few frames on the stack, the same growth costs much less.
package stack

// frameBytes does not fit into a stack of 8 KiB, so Go chooses one of 16 KiB. That is the largest
// size that it caches for each processor.
const frameBytes = 10 << 10

// Grow gives the calling goroutine a stack of at least 16 KiB. Call it first in a goroutine that
// is about to make deep calls. Do not call it in one that mostly waits, if there can be very many.
func Grow() { reserve(false) }

// reserve has a large frame, for which its prologue makes room. The array is never used, so it is not cleared.
//
//go:noinline
func reserve(use bool) {
	if use {
		var frame [frameBytes]byte
		keep(&frame)
	}
}

//go:noinline
func keep(*[frameBytes]byte) {}
