// Package locks decides which transaction may use an entity. It is pure.
//
// Locks are ordered by [Key]. An execution waits only for a lock above all that it holds, so no two wait for
// each other. Any other request is refused unless the entity is free. The next execution then takes all the locks
// that it knows of first, in order.
package locks

import (
	"cmp"
	"slices"
)

// MaxWaiting bounds the queue of one entity.
const MaxWaiting = 1024

// A Key names an entity.
type Key struct{ Type, ID string }

// Compare is the order of locks.
func (k Key) Compare(o Key) int { return cmp.Or(cmp.Compare(k.Type, o.Type), cmp.Compare(k.ID, o.ID)) }

// A Request asks for a lock on behalf of an execution.
type Request struct {
	Execution string
	InOrder   bool // the lock is above all that the execution holds
	Patient   bool // it waits even while the entity is blocked
}

// An Answer says what has become of a request.
type Answer uint8

// The answers.
const (
	Queued  Answer = iota
	Busy           // waiting could close a cycle of transactions
	Blocked        // the entity waits for a plain call, which may be waiting for the transaction
	Full
)

// A Table has the locks of one node. Its zero value is empty.
type Table struct{ queues map[Key]*queue }

type queue struct {
	holder  string
	waiting []Request
	blocked int // plain calls that the entity has long been waiting for
}

// edit changes the queue of an entity, and keeps it only while it is needed.
func (t *Table) edit(k Key, change func(*queue)) {
	q := t.queues[k]
	if q == nil {
		q = new(queue)
	}
	change(q)
	if t.queues == nil {
		t.queues = map[Key]*queue{}
	}
	if q.holder == "" && len(q.waiting) == 0 && q.blocked == 0 {
		delete(t.queues, k)
	} else {
		t.queues[k] = q
	}
}

// Request queues a request, or refuses it.
func (t *Table) Request(k Key, r Request) (answer Answer) {
	t.edit(k, func(q *queue) {
		switch {
		case q.blocked > 0 && !r.Patient:
			answer = Blocked
		case !r.InOrder && (q.holder != "" || len(q.waiting) > 0):
			answer = Busy
		case len(q.waiting) == MaxWaiting:
			answer = Full
		default:
			q.waiting = append(q.waiting, r)
		}
	})
	return answer
}

// Grant gives a free lock to the first request, and returns its execution or "".
func (t *Table) Grant(k Key) (execution string) {
	t.edit(k, func(q *queue) {
		if q.holder == "" && len(q.waiting) > 0 {
			execution = q.waiting[0].Execution
			q.holder, q.waiting = execution, q.waiting[1:]
		}
	})
	return execution
}

// Release removes an execution's lock or request.
func (t *Table) Release(k Key, execution string) {
	t.edit(k, func(q *queue) {
		q.waiting = slices.DeleteFunc(q.waiting, func(r Request) bool { return r.Execution == execution })
		if q.holder == execution {
			q.holder = ""
		}
	})
}

// Block refuses an entity's impatient requests until [Table.Unblock], and returns those that were waiting.
func (t *Table) Block(k Key) (refused []string) {
	t.edit(k, func(q *queue) {
		q.blocked++
		for _, r := range q.waiting {
			if !r.Patient {
				refused = append(refused, r.Execution)
			}
		}
		q.waiting = slices.DeleteFunc(q.waiting, func(r Request) bool { return !r.Patient })
	})
	return refused
}

// Unblock undoes one [Table.Block].
func (t *Table) Unblock(k Key) { t.edit(k, func(q *queue) { q.blocked-- }) }

// State returns the holder of a lock, or "", and the length of its queue.
func (t *Table) State(k Key) (holder string, waiting int) {
	if q := t.queues[k]; q != nil {
		return q.holder, len(q.waiting)
	}
	return "", 0
}

// Waiting returns the queue of an entity, which is valid until the next change.
func (t *Table) Waiting(k Key) []Request {
	if q := t.queues[k]; q != nil {
		return q.waiting
	}
	return nil
}
