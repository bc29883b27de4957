package message

import "time"

// A Queue has messages in order. The zero value is empty and holds no memory.
type Queue struct{ items []Message }

// QueueOf returns a queue that owns the slice.
func QueueOf(all []Message) Queue { return Queue{all} }

// Len returns the number of messages.
func (q *Queue) Len() int { return len(q.items) }

// Push appends messages.
func (q *Queue) Push(m ...Message) { q.items = append(q.items, m...) }

// Prepend puts older messages ahead of all others, and owns their slice afterwards.
func (q *Queue) Prepend(older []Message) { q.items = append(older, q.items...) }

// All returns the messages without removing them.
func (q *Queue) All() []Message { return q.items }

// Take empties the queue and returns what was in it.
func (q *Queue) Take() (all []Message) {
	all, q.items = q.items, nil
	return all
}

// PopWhile gives the first message to consume and removes it, until consume refuses one. It reports
// whether the queue is empty.
func (q *Queue) PopWhile(consume func(*Message) (taken bool)) (isEmpty bool) {
	for q.Len() > 0 {
		if taken := consume(&q.items[0]); !taken {
			return false
		}
		q.items[0] = Message{}
		q.items = q.items[1:]
	}
	q.items = nil
	return true
}

// TakeOut gives every message to match, once and in order. It removes and returns those that match.
func (q *Queue) TakeOut(match func(*Message) bool) (out []Message) {
	kept := q.items[:0]
	for i := range q.items {
		if match(&q.items[i]) {
			out = append(out, q.items[i])
		} else {
			kept = append(kept, q.items[i])
		}
	}
	clear(q.items[len(kept):])
	q.items = kept
	if q.Len() == 0 {
		q.items = nil
	}
	return out
}

// Stamp records now as the start of the wait of the messages that have none yet, so that senders
// need not read the clock.
func (q *Queue) Stamp(now time.Time) {
	for i := range q.items {
		if q.items[i].Since.IsZero() {
			q.items[i].Since = now
		}
	}
}
