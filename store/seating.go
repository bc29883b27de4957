package store

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/troupe-go/troupe/internal/basics/wake"
)

// SeatingConfig describes a ring lease and how it is renewed. The durations are those of
// [LeaseConfig], with the same defaults and the same bounds.
type SeatingConfig struct {
	// Ring is where to sit. Required.
	Ring Ring
	// Runner is what the others see: unique to the process, as its address and
	// incarnation are, and to the handle. Required.
	Runner string
	// Note is the initial metadata; see [Seat.Note].
	Note []byte
	// TTL is the lease's duration, default 10 s. Renew is the renewal interval and Try the request
	// timeout, each a fifth of TTL by default. The timeout grows while the store is slow. Margin, an
	// eighth, is how much earlier the handle expires than the store.
	TTL, Renew, Try, Margin time.Duration
	// Origin, if set, moves each renewal forward to a whole number of Renew intervals from it.
	// Handles with the same Origin renew together, so the store can combine their requests.
	Origin time.Time
	// Lost, if set, is called each time that the ring lease is lost although it was not given up,
	// as that of a lease is.
	Lost func(error)
	// Renewed, if set, is called when [Seating.Until] has become later. It must not block.
	Renewed func()
}

// A Seating renews a runner's ring lease, under the same rules as a [Lease]. It never reuses a lost
// token. The runner's locks are valid only while it is held.
type Seating struct {
	place *place
	lease *Lease
}

// A place shows a seat as the lease that it is.
type place struct {
	locks  Locks
	ring   Ring
	runner string
	note   atomic.Pointer[[]byte]
}

// NewSeating makes a handle that has no ring lease yet. It starts a goroutine, which ends with
// [Seating.Close].
func NewSeating(locks Locks, c SeatingConfig) (*Seating, error) {
	what := fmt.Sprintf("ring lease of %s in %v", c.Runner, c.Ring)
	timing, err := timing(what, c.TTL, c.Renew, c.Try, c.Margin)
	if err := errors.Join(CheckSeat(c.Ring, Seat{Runner: c.Runner, Note: c.Note}, timing.TTL), err); err != nil {
		return nil, err
	}
	s := &Seating{place: &place{locks: locks, ring: c.Ring, runner: c.Runner}}
	s.place.tell(c.Note)
	s.lease = &Lease{leases: s.place, what: what, name: c.Ring.String(), owner: c.Runner, lost: c.Lost, renewed: c.Renewed}
	timing.Origin, timing.Adapts = c.Origin, true
	s.lease.start(timing)
	return s, nil
}

// Sit acquires the ring lease like [Lease.Acquire], and renews it from then on.
func (s *Seating) Sit(ctx context.Context) (Token, error) { return s.lease.Acquire(ctx) }

// Rise releases the ring lease like [Lease.Release].
func (s *Seating) Rise(ctx context.Context) error { return s.lease.Release(ctx) }

// Close rises as [Seating.Rise] does, and then ends the handle whether or not the
// store has answered, as [Lease.Close] does.
func (s *Seating) Close(ctx context.Context) error { return s.lease.Close(ctx) }

// Abandon closes the handle and lets the lease expire. Use it if work under the lease may still be
// running.
func (s *Seating) Abandon() { s.lease.abandon() }

// Held reports whether the ring lease is certainly the runner's at this moment, and with which
// token. It reads the clock and nothing else.
func (s *Seating) Held() (Token, bool) { return s.lease.Held() }

// Valid is [Seating.Held] for a caller that has just read the clock, by time.Now,
// for reasons of its own: cheap enough for each batch of messages.
func (s *Seating) Valid(now time.Time) bool { return s.lease.Valid(now) }

// Until is the moment on the monotonic clock of the process at which the ring lease is lost unless
// it is renewed; zero if there is none. A suspended machine may lose it before, by the wall clock:
// ask [Seating.Valid] before work is done.
func (s *Seating) Until() time.Time {
	if h := s.lease.holding.Load(); h != nil {
		return h.until
	}
	return time.Time{}
}

// Tell updates the metadata in the background, or with the next lease. It returns [ErrBadArgument]
// if note is too long.
func (s *Seating) Tell(note []byte) error {
	if err := CheckSeat(s.place.ring, Seat{Runner: s.place.runner, Note: note}, s.lease.ttl); err != nil {
		return err
	}
	s.place.tell(note)
	wake.Signal(s.lease.touch)
	return nil
}

func (p *place) tell(note []byte) {
	note = slices.Clone(note)
	p.note.Store(&note)
}

func (p *place) seat() Seat { return Seat{Runner: p.runner, Note: *p.note.Load()} }

// Acquire implements [Leases].
func (p *place) Acquire(ctx context.Context, _, _ string, ttl time.Duration) (Holding, error) {
	token, err := p.locks.Sit(ctx, p.ring, p.seat(), ttl)
	return Holding{Owner: p.runner, Token: token, Left: ttl}, err
}

// Renew implements [Leases].
func (p *place) Renew(ctx context.Context, _, _ string, token Token, ttl time.Duration) (Holding, error) {
	err := p.locks.Keep(ctx, p.ring, p.seat(), token, ttl)
	return Holding{Owner: p.runner, Token: token, Left: ttl}, err
}

// Release implements [Leases].
func (p *place) Release(ctx context.Context, _, _ string, token Token) error {
	return p.locks.Rise(ctx, p.ring, p.runner, token)
}

// Holder implements [Leases]: it looks for the runner's own seat.
func (p *place) Holder(ctx context.Context, _ string) (Holding, error) {
	seats, _, err := p.locks.Table(ctx, p.ring)
	for _, s := range seats {
		if s.Runner == p.runner {
			return Holding{Owner: p.runner, Token: s.Token, Left: s.Left}, err
		}
	}
	return Holding{}, err
}
