package steps

import (
	"context"
	"slices"
	"sync"
	"time"
)

// This file decides which transaction gets the next connection, and how long it may wait for a lock. Only running a
// step shows whether it is blocked, so in order of arrival an unrelated step would wait for every blocked one.

const (
	// maxLockWait is how long a transaction waits for a lock, unless it is one of the few patient ones.
	maxLockWait = 250 * time.Millisecond
	// minLockWait is what remains of that while many steps are blocked and others wait for a connection.
	minLockWait = 10 * time.Millisecond
)

// A request describes a transaction that needs a connection.
type request struct {
	patient    bool // it has a place among those that wait for locks without a limit
	wasBlocked bool // the previous transaction of its attempt
	fullWait   bool // its limit must not be shortened
}

// choose returns the index of the request that runs next, and its limit on waits for locks, which is 0 for none.
// requests is in order of arrival and not empty. blocked is the number of blocked steps, and turn counts the choices.
//
// While steps are blocked, every other turn goes to the newest request that is not known to be blocked. The other
// turns go to the oldest, so none starves.
func choose(requests []request, blocked int, turn uint) (index int, lockWait time.Duration) {
	if blocked > 0 && turn%2 == 0 {
		index = newestUnblocked(requests)
	}
	chosen := requests[index]
	delaysOthers := blocked > 0 && len(requests) > 1
	switch {
	case chosen.patient:
		return index, 0
	case delaysOthers && !chosen.fullWait:
		return index, max(maxLockWait/time.Duration(blocked), minLockWait)
	}
	return index, maxLockWait
}

// newestUnblocked returns 0 if all were blocked. A patient request counts, because blocked steps wait for its place.
func newestUnblocked(requests []request) int {
	for i, r := range slices.Backward(requests) {
		if r.patient || !r.wasBlocked {
			return i
		}
	}
	return 0
}

// A queue limits the transactions that run at once. The number of steps that a node executes bounds its length.
type queue struct {
	blocked func() int

	mu       sync.Mutex
	free     int
	turn     uint
	requests []request
	grants   []chan time.Duration // one for each request
}

// acquire waits for a place, and returns the transaction's limit on waits for locks.
func (q *queue) acquire(ctx context.Context, r request) (lockWait time.Duration, _ error) {
	grant := q.add(r)
	select {
	case lockWait = <-grant:
		return lockWait, nil
	case <-ctx.Done():
		q.withdraw(grant)
		return 0, context.Cause(ctx)
	}
}

func (q *queue) add(r request) chan time.Duration {
	q.mu.Lock()
	defer q.mu.Unlock()
	grant := make(chan time.Duration, 1)
	q.requests = append(q.requests, r)
	q.grants = append(q.grants, grant)
	q.dispatch()
	return grant
}

// withdraw removes a request, or passes on the place that it has just been given.
func (q *queue) withdraw(grant chan time.Duration) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if i := slices.Index(q.grants, grant); i >= 0 {
		q.remove(i)
		return
	}
	q.free++
	q.dispatch()
}

func (q *queue) release() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.free++
	q.dispatch()
}

func (q *queue) dispatch() {
	for q.free > 0 && len(q.requests) > 0 {
		i, lockWait := choose(q.requests, q.blocked(), q.turn)
		q.grants[i] <- lockWait
		q.remove(i)
		q.free--
		q.turn++
	}
}

func (q *queue) remove(i int) {
	q.requests = slices.Delete(q.requests, i, i+1)
	q.grants = slices.Delete(q.grants, i, i+1)
}
