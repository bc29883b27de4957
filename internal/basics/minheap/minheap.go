// Package minheap is a priority queue whose items know their position.
package minheap

import "container/heap"

// A Position is an item's index in its heap plus one, or 0 outside it. An item embeds it.
type Position int32

func (p *Position) at() *Position { return p } //lint:ignore U1000 the items of other packages embed it

// An Item is a pointer to a struct that embeds a [Position].
type Item[T any] interface {
	at() *Position
	Before(T) bool
}

// A Heap can also remove and reorder any of its items. The least is at index 0.
type Heap[T Item[T]] []T

// Put adds an item, or moves one whose order has changed.
func (h *Heap[T]) Put(x T) {
	if *x.at() == 0 {
		heap.Push(h, x)
	} else {
		heap.Fix(h, int(*x.at())-1)
	}
}

// Remove takes an item out, if it is in the heap.
func (h *Heap[T]) Remove(x T) {
	if *x.at() != 0 {
		heap.Remove(h, int(*x.at())-1)
	}
}

func (h *Heap[T]) Len() int { return len(*h) }

func (h *Heap[T]) Less(i, j int) bool { return (*h)[i].Before((*h)[j]) }

func (h *Heap[T]) Swap(i, j int) {
	all := *h
	all[i], all[j] = all[j], all[i]
	*all[i].at(), *all[j].at() = Position(i+1), Position(j+1)
}

// Push is only for package container/heap.
func (h *Heap[T]) Push(x any) {
	*h = append(*h, x.(T))
	*x.(T).at() = Position(len(*h))
}

// Pop is only for package container/heap.
func (h *Heap[T]) Pop() any {
	last := len(*h) - 1
	x := (*h)[last]
	clear((*h)[last:])
	*h, *x.at() = (*h)[:last], 0
	return x
}
