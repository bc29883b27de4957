package overload

import (
	"container/heap"
	"time"

	"github.com/troupe-go/troupe/internal/basics/minheap"
)

// MaxLoads is the number of entities of a type that are loaded at a time.
const MaxLoads = 64

// A Line is one kind of work that waits for the store. Lines take turns, so a backlog of stored messages cannot keep
// callers waiting, nor the other way round.
type Line uint8

// The lines.
const (
	Method        Line = iota // a call to an entity in memory
	Stored                    // a stored message for such an entity
	LoadForMethod             // a call to an entity that must be loaded first
	LoadForStored
	LoadForView
	lineCount
)

// Loads reports whether the line's work begins with a load.
func (l Line) Loads() bool { return l >= LoadForMethod }

// Usage is what a type has in progress.
type Usage struct {
	Work, Limit int // see [Limit]
	Loads       int
}

// Fits reports whether more work of a line may begin. A view commits nothing, so only the number of loads limits it.
func (u Usage) Fits(l Line) bool {
	mayLoad := !l.Loads() || u.Loads < MaxLoads
	mayWrite := l == LoadForView || u.Limit == 0 || u.Work < u.Limit
	return mayLoad && mayWrite
}

// Exceeded reports whether work that is exempt from the limit, such as that of runs, has gone far beyond it.
func (u Usage) Exceeded() bool { return u.Limit > 0 && u.Work > u.Limit*3/2 }

// A Waiter is an entity's place in a line.
type Waiter struct {
	Line    Line
	Arrived time.Time // when its message reached this node
	Value   any       // belongs to the caller

	minheap.Position
}

// Waiting reports whether w is in a line.
func (w *Waiter) Waiting() bool { return w.Position > 0 }

// Before orders waiters by their arrival.
func (w *Waiter) Before(other *Waiter) bool { return w.Arrived.Before(other.Arrived) }

// Lines holds the work that waits for the store. Within a line, the oldest message goes first. The zero value is empty.
type Lines struct {
	waiters [lineCount]minheap.Heap[*Waiter]
	turn    Line
}

// Add puts w into its line.
func (ls *Lines) Add(w *Waiter) { ls.waiters[w.Line].Put(w) }

// Remove takes a waiting w out of its line.
func (ls *Lines) Remove(w *Waiter) { ls.waiters[w.Line].Remove(w) }

// Next removes the waiter that may begin now. It returns nil if there is none.
func (ls *Lines) Next(u Usage) *Waiter {
	for i := range lineCount {
		if l := (ls.turn + i) % lineCount; len(ls.waiters[l]) > 0 && u.Fits(l) {
			ls.turn = l + 1
			return heap.Pop(&ls.waiters[l]).(*Waiter)
		}
	}
	return nil
}

// Oldest returns the earliest arrival among the waiters, or the zero time.
func (ls *Lines) Oldest() (arrived time.Time) {
	for _, line := range ls.waiters {
		if len(line) > 0 && (arrived.IsZero() || line[0].Arrived.Before(arrived)) {
			arrived = line[0].Arrived
		}
	}
	return arrived
}
