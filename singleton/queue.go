package singleton

import "slices"

// A queue holds parcels in order and knows their size.
type queue struct {
	items []parcel
	bytes int
}

func (q *queue) len() int { return len(q.items) }

func (q *queue) push(p parcel) {
	q.items = append(q.items, p)
	q.bytes += len(p.body)
}

func (q *queue) pop() parcel {
	p := q.items[0]
	q.items[0] = parcel{}
	q.bytes -= len(p.body)
	if q.items = q.items[1:]; len(q.items) == 0 {
		q.items = nil
	}
	return p
}

// prepend moves all of older to the front of q.
func (q *queue) prepend(older *queue) {
	*q, *older = queue{append(older.items, q.items...), older.bytes + q.bytes}, queue{}
}

func (q *queue) remove(match func(parcel) bool) {
	q.items = slices.DeleteFunc(q.items, func(p parcel) bool {
		if !match(p) {
			return false
		}
		q.bytes -= len(p.body)
		return true
	})
}
