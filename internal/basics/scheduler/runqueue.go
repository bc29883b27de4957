package scheduler

// A runQueue orders the queued tasks of one processor. Most are served first in, first out.
//
// The exception is new children, which are actors that another actor has spawned and that have never
// been queued. They get every second turn, youngest first. A tree of actors that grows while it works
// is therefore walked depth first, and only few of its actors are in memory at once. So that no child
// waits forever, every 64th turn goes to the oldest.
type runQueue struct {
	head, tail *Task   // the ordinary tasks, linked by Task.next; both are nil if there is none
	children   []*Task // oldest first
	turn       uint32  // counts the calls of pop
}

func (q *runQueue) push(t *Task, isNewChild bool) {
	switch {
	case isNewChild:
		q.children = append(q.children, t)
	case q.tail == nil:
		q.head, q.tail = t, t
	default:
		q.tail.next = t
		q.tail = t
	}
}

// pop removes and returns the next task, or nil if there is none.
func (q *runQueue) pop() *Task {
	q.turn++
	last := len(q.children) - 1
	switch {
	case last < 0 || q.head != nil && q.turn%2 == 0:
		return q.popOrdinary()
	case q.turn%64 == 1:
		t := q.children[0]
		q.children[0] = nil
		q.children = q.children[1:]
		return t
	default:
		t := q.children[last]
		q.children[last] = nil
		q.children = q.children[:last]
		return t
	}
}

// popOrdinary is pop without the new children.
func (q *runQueue) popOrdinary() *Task {
	t := q.head
	if t != nil {
		q.head, t.next = t.next, nil
		if q.head == nil {
			q.tail = nil
		}
	}
	return t
}
