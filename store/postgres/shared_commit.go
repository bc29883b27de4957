package postgres

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/troupe-go/troupe/internal/basics/wake"
)

// A transaction costs about as much as twenty rows, so small commits share one.
const (
	shareBelow    = 32       // writes
	shareBytes    = 64 << 10 // of one statement
	shareTimeout  = 200 * time.Millisecond
	shareLockWait = 20 * time.Millisecond
	shareWithin   = 10 * time.Millisecond // a commit waits no longer for the transactions ahead of it
	maxSharing    = 64
)

// sharedFlights is how many small transactions run at once before further commits wait to share one.
const sharedFlights = 2

// shareable reports whether an attempt is expected to be quick. A writer gives the others a long timeout.
func shareable(a *attempt, bytes int) bool {
	b := a.batch
	quick := b.Timeout >= 4*shareTimeout && b.Timeout <= 5*shareTimeout
	return quick && len(b.Writes) < shareBelow && bytes < shareBytes && !a.in.mayExist && !a.in.locksShards()
}

// sharedCommits puts the commits of several writers into one transaction. A refusal of one is a value,
// and does not affect the others. After an error of the server, each is repeated by itself.
type sharedCommits struct {
	timeout time.Duration // of a statement
	within  time.Duration // see shareWithin
	send    func(context.Context, *script) error

	mu      sync.Mutex
	flights int
	next    *sharedCommit // nil if nothing waits
}

func newSharedCommits(timeout time.Duration, send func(context.Context, *script) error) *sharedCommits {
	return &sharedCommits{timeout: min(timeout, shareTimeout), within: shareWithin, send: send}
}

// A sharedCommit is one transaction.
type sharedCommit struct {
	inputs   []*input // of different types
	outcomes []outcome
	overdue  *time.Timer
	done     chan struct{}
	err      error
}

// run returns the outcome of a commit. alone runs it in a transaction of its own.
func (s *sharedCommits) run(ctx context.Context, in *input, alone func() (*outcome, error)) (*outcome, error) {
	shared, index := s.join(in)
	if shared == nil {
		defer s.land()
		return alone()
	}
	if woken := wake.Await(ctx, shared.done); !woken {
		return nil, ctx.Err()
	}
	if _, rolledBack := errors.AsType[*pgconn.PgError](shared.err); rolledBack {
		return alone()
	}
	return &shared.outcomes[index], shared.err
}

// join adds a commit to the next transaction, or returns nil if it need not wait.
func (s *sharedCommits) join(in *input) (_ *sharedCommit, index int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.flights < sharedFlights && s.next == nil {
		s.flights++
		return nil, 0
	}
	if s.next != nil && slices.ContainsFunc(s.next.inputs, func(other *input) bool { return other.ring == in.ring }) {
		s.launchLocked() // two commits of one type would break the order of locks
	}
	if s.next == nil {
		s.next = s.newCommit()
	}
	c := s.next
	index = len(c.inputs)
	c.inputs = append(c.inputs, in)
	if len(c.inputs) == maxSharing {
		s.launchLocked()
	}
	return c, index
}

func (s *sharedCommits) newCommit() *sharedCommit {
	c := &sharedCommit{done: make(chan struct{})}
	c.overdue = time.AfterFunc(s.within, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.next == c {
			s.launchLocked()
		}
	})
	return c
}

func (s *sharedCommits) launchLocked() {
	c := s.next
	c.overdue.Stop()
	s.next = nil
	s.flights++
	go func() {
		ctx, cancel := context.WithTimeout(context.Background(), 5*s.timeout)
		defer cancel()
		q := shortScript(s.timeout)
		q.add(`SET LOCAL lock_timeout = $1`, milliseconds(shareLockWait))
		c.outcomes = addInputs(q, c.inputs...)
		c.err = s.send(ctx, q)
		q.release()
		close(c.done)
		s.land()
	}()
}

// land ends a transaction, and starts the one that waits.
func (s *sharedCommits) land() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.flights--
	if s.next != nil {
		s.launchLocked()
	}
}
