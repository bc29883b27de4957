package steps

import (
	"context"
	"fmt"
	"sync"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/internal/basics/printable"
	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/internal/entities/appsql"
)

const waitKind troupe.WaitKind = "sqlstep"

// A pool is the steps' share of the application's database on one node.
type pool struct {
	appsql.DB
	running *queue    // of all transactions
	patient semaphore // of those that wait for locks without a limit
	// patientTurns says that other steps still have a connection while some wait for locks.
	patientTurns bool
	// wake ends the pause of a blocked step in a pool without patient turns. It has no buffer.
	wake chan struct{}

	mu      sync.Mutex
	waiting [len(obstacles)]map[*transaction]wait
}

func newPool(db appsql.DB) *pool {
	running, patient := shares(db.Postgres, db.Stats().MaxOpenConnections)
	p := &pool{DB: db, patient: make(semaphore, patient), patientTurns: patient < running, wake: make(chan struct{})}
	p.running = &queue{free: running, blocked: p.blocked}
	for i := range p.waiting {
		p.waiting[i] = map[*transaction]wait{}
	}
	return p
}

// shares returns how many connections steps may use, and how many of those may wait for a lock. The
// rest is for the outbox and the application. connections is 0 if the pool has no known limit.
func shares(postgres bool, connections int) (running, patient int) {
	quarter := max(connections/4, 1)
	switch {
	case !postgres: // SQLite has one writer
		return 1, 1
	case connections == 0:
		return 16, 1
	}
	return max(connections-quarter, 1), quarter
}

// wakeOne ends the longest pause, if there is one. A blocked step has got its lock, so the next may get it too.
func (p *pool) wakeOne() {
	wake.Clear(p.wake)
}

// A semaphore serves its waiters in order. The number of steps that a node executes bounds them.
type semaphore chan struct{}

func (s semaphore) release() { <-s }

// An obstacle is why a step waits.
type obstacle int

const (
	noObstacle obstacle = iota
	noConnection
	conflict
	locked
	maybeLocked // the function's error hides what has aborted the transaction
	otherAttempt
	overdue
	noCodec
)

var obstacles = [...]struct {
	kind     troupe.WaitKind
	why, act string
}{
	noConnection: {observe.WaitRunning, "wait for a connection", ""},
	conflict:     {waitKind, "are repeated after conflicts", "shorten the transactions, or lower their isolation level"},
	locked:       {waitKind, "wait for a lock", "end the transaction that holds it"},
	maybeLocked:  {waitKind, "are repeated because they may have met a lock", "wrap the database's error with %w"},
	otherAttempt: {waitKind, "wait for the transaction of an earlier attempt", "end that transaction, or down its node"},
	noCodec:      {waitKind, "are repeated because their codec is unavailable", ""},
	overdue:      {waitKind, "have timed out and still run", "make the function return when its context ends"},
}

// blocks reports whether the obstacle is another transaction that is still open.
func (o obstacle) blocks() bool { return o == locked || o == maybeLocked || o == otherAttempt }

type wait struct {
	since time.Time
	err   error // may be nil
}

// note records for /why what a transaction waits for, or with noObstacle that it does not.
func (p *pool) note(t *transaction, o obstacle, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	since := time.Now()
	if earlier, ok := p.waiting[o][t]; ok {
		since = earlier.since
	}
	for _, waiting := range p.waiting {
		delete(waiting, t)
	}
	if o != noObstacle {
		p.waiting[o][t] = wait{since, err}
	}
}

// connected records that a transaction has begun. Other obstacles stay until it has overcome them.
func (p *pool) connected(t *transaction) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.waiting[noConnection], t)
}

// blocked returns the number of steps that wait for another transaction.
func (p *pool) blocked() (steps int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for o, waiting := range p.waiting {
		if obstacle(o).blocks() {
			steps += len(waiting)
		}
	}
	return steps
}

func (p *pool) waits() (waits []troupe.Wait) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for o, waiting := range p.waiting {
		var oldest *transaction
		for t, w := range waiting {
			if oldest == nil || w.since.Before(waiting[oldest].since) {
				oldest = t
			}
		}
		w := waiting[oldest]
		if oldest == nil || time.Since(w.since) < time.Second {
			continue
		}
		s, text := oldest.step, obstacles[o]
		why := fmt.Sprintf("%d SQL steps %s; the oldest is %s of %s/%s", len(waiting), text.why, printable.Quote(s.Name), s.Workflow, printable.ID(s.Run))
		if w.err != nil {
			why += ": " + printable.Text(w.err.Error())
		}
		waits = append(waits, troupe.Wait{What: text.kind, Why: why, Since: w.since, Act: text.act})
	}
	return waits
}

// await waits for a place in s, and reports whether it has one. It gives up when timeout fires or ctx ends.
// s and timeout may be nil.
func await(ctx context.Context, s semaphore, timeout <-chan time.Time) (acquired bool) {
	select {
	case s <- struct{}{}:
		return true
	case <-timeout:
	case <-ctx.Done():
	}
	return false
}
