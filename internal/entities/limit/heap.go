package limit

import "container/heap"

// A position is an item's index in its heap plus one, or 0 outside it.
type position int

func (p *position) at() *position { return p }

type item[T any] interface {
	at() *position
	before(T) bool
}

// A minHeap can also remove and reorder any of its items.
type minHeap[T item[T]] []T

// put adds an item, or moves one whose order has changed.
func (h *minHeap[T]) put(x T) {
	if *x.at() == 0 {
		heap.Push(h, x)
	} else {
		heap.Fix(h, int(*x.at())-1)
	}
}

func (h *minHeap[T]) remove(x T) {
	if *x.at() != 0 {
		heap.Remove(h, int(*x.at())-1)
	}
}

func (h *minHeap[T]) Len() int { return len(*h) }

func (h *minHeap[T]) Less(i, j int) bool { return (*h)[i].before((*h)[j]) }

func (h *minHeap[T]) Swap(i, j int) {
	all := *h
	all[i], all[j] = all[j], all[i]
	*all[i].at(), *all[j].at() = position(i+1), position(j+1)
}

func (h *minHeap[T]) Push(x any) {
	*h = append(*h, x.(T))
	*x.(T).at() = position(len(*h))
}

func (h *minHeap[T]) Pop() any {
	last := len(*h) - 1
	x := (*h)[last]
	clear((*h)[last:])
	*h, *x.at() = (*h)[:last], 0
	return x
}
