package txn

import (
	"fmt"
	"runtime/debug"
	"sync"
	"time"

	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/store/driver"
)

// A node keeps this many idle goroutines for loans, and for this long.
const (
	maxIdleWorkers = 256
	keepWorkers    = 2 * time.Second
)

// A Loan is an idle entity that a session uses in place of its actor, which handles no message
// meanwhile. Such a session has a goroutine only while it has work; see "Loans and concurrent
// calls" in docs/design/transactions.md.
type Loan interface {
	Entity
	// GiveBack ends the loan. A failure restarts the entity.
	GiveBack(failure error)
	// Read runs an optimistic view, and ends the loan. Without a promise, its result is void.
	Read(*Call) ([]byte, *driver.Promise)
}

// readOnLoan answers a guest of an idle entity without a session, or returns nil.
func (m *Manager) readOnLoan(q *question) *reply {
	k, c := q.about, q.frame.Request.Call
	host := m.host(k.Type)
	if !host.onlyReads(c) || !host.Promises(k.ID, c.Method) {
		return nil
	}
	loan := host.Borrow(k.ID)
	if loan == nil {
		return nil
	}
	replies := make(chan *reply, 1)
	m.workers.run(jobFunc(func() {
		defer close(replies)
		defer func() { _ = recover() }() // a session repeats the view, and reports its panic
		data, promise := loan.Read(c)
		if promise != nil {
			host.Meter.LockWait.Add(0)
			replies <- &reply{Data: data, View: true, Promise: promise}
		}
	}))
	select {
	case r := <-replies:
		return r
	case <-q.done:
	case <-q.ended:
	}
	return refusal(failTemporarily, k, lateReason)
}

// serveOnLoan replaces a wake-up. It makes a round of one session.
func (p *partition) serveOnLoan(k Key, loan Loan) {
	p.mu.Lock()
	p.turns[k] = turn{rounds: p.turns[k].rounds + 1}
	s := p.newSession(k, loan, len(p.table.Waiting(k)))
	s.take(p.table.Grant(k))
	p.mu.Unlock()
	p.manager.workers.run(s)
}

// resume runs a session on loan until it has ended or is parked. In the second case another worker may already have it.
func (s *Session) resume() {
	parked, returned := false, false
	defer func() {
		var failure error
		p := recover()
		if !returned {
			failure = fmt.Errorf("panic in a transaction: %v\n%s", p, debug.Stack())
		}
		if !parked {
			s.loan.GiveBack(failure)
			s.partition.endRound(s.key, s.began)
		}
	}()
	parked = s.proceed()
	returned = true
}

// A job is a *Session or a jobFunc.
type job interface{ resume() }

type jobFunc func()

func (f jobFunc) resume() { f() }

// workers run the sessions and the views on loan, so that a blocking method does not hold its caller. They are kept because a new
// goroutine must first grow its stack. An entity uses at most one at a time.
type workers struct {
	done <-chan struct{} // of the node

	mu       sync.Mutex
	idle     []chan job
	retiring bool
}

// run does not block.
func (w *workers) run(j job) {
	w.mu.Lock()
	last := len(w.idle) - 1
	if last < 0 {
		w.mu.Unlock()
		go w.work(j)
		return
	}
	next := w.idle[last]
	w.idle = w.idle[:last]
	w.mu.Unlock()
	next <- j
}

func (w *workers) work(j job) {
	for next := make(chan job, 1); j != nil; j = <-next {
		j.resume()
		w.rest(next)
	}
}

// rest keeps a worker for the next job, or ends it.
func (w *workers) rest(next chan job) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.idle) == maxIdleWorkers {
		close(next)
		return
	}
	w.idle = append(w.idle, next)
	if !w.retiring {
		w.retiring = true
		go w.retire()
	}
}

// retire ends the idle workers after a while, or with their node.
func (w *workers) retire() {
	wake.Pause(w.done, keepWorkers)
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, next := range w.idle {
		close(next)
	}
	w.idle, w.retiring = nil, false
}
