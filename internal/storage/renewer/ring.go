package renewer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/internal/storage/lease"
	"github.com/troupe-go/troupe/internal/storage/storebase"
	"github.com/troupe-go/troupe/store/driver"
)

// RingLeaseConfig describes a ring lease and how it is renewed. The durations are those of
// store.LeaseConfig, with the same defaults and the same bounds.
type RingLeaseConfig struct {
	// TypeID is the entity type of the ring. Required.
	TypeID driver.TypeID
	// Runner is what the others see: unique to the process, as its address and
	// incarnation are, and to the handle. Required.
	Runner string
	// Metadata is the initial metadata; see [driver.RingLease.Metadata].
	Metadata []byte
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
	// Renewed, if set, is called when [RingLeaseRenewer.Until] has become later. It must not block.
	Renewed func()
}

// A RingLeaseRenewer renews a runner's ring lease, under the same rules as a store.Lease. It never reuses a lost
// token. The runner's locks are valid only while it is held.
type RingLeaseRenewer struct {
	handle   *Handle
	locks    driver.Locks
	typ      driver.TypeID
	runner   string
	ttl      time.Duration
	metadata atomic.Pointer[[]byte]
}

// NewRingLeaseRenewer makes a handle that has no ring lease yet. It starts a goroutine, which ends with
// [RingLeaseRenewer.Close].
func NewRingLeaseRenewer(locks driver.Locks, c RingLeaseConfig) (*RingLeaseRenewer, error) {
	what := fmt.Sprintf("ring lease of %s in %v", c.Runner, c.TypeID)
	timing, err := Timing(what, c.TTL, c.Renew, c.Try, c.Margin)
	if err := errors.Join(driver.CheckRingLease(c.TypeID, driver.RingLease{Runner: c.Runner, Metadata: c.Metadata}, timing.TTL), err); err != nil {
		return nil, err
	}
	s := &RingLeaseRenewer{locks: locks, typ: c.TypeID, runner: c.Runner, ttl: timing.TTL}
	s.metadata.Store(new(slices.Clone(c.Metadata)))
	timing.Origin, timing.Adapts = c.Origin, true
	s.handle = Start(Config{What: what, Timing: timing, Send: s.send, Lost: c.Lost, Renewed: c.Renewed})
	return s, nil
}

// Acquire acquires the ring lease like [Handle.Acquire], and renews it from then on.
func (s *RingLeaseRenewer) Acquire(ctx context.Context) (storebase.Token, error) {
	return s.handle.Acquire(ctx)
}

// Release releases the ring lease like [Handle.Release].
func (s *RingLeaseRenewer) Release(ctx context.Context) error { return s.handle.Release(ctx) }

// Close releases the ring lease, and then ends the handle whether or not the
// store has answered, as [Handle.Close] does.
func (s *RingLeaseRenewer) Close(ctx context.Context) error { return s.handle.Close(ctx) }

// Abandon closes the handle and lets the lease expire. Use it if work under the lease may still be
// running.
func (s *RingLeaseRenewer) Abandon() { s.handle.abandon() }

// Held reports whether the ring lease is certainly the runner's at this moment, and with which
// token. It reads the clock and nothing else.
func (s *RingLeaseRenewer) Held() (storebase.Token, bool) { return s.handle.Held() }

// Valid is [RingLeaseRenewer.Held] for a caller that has just read the clock, by time.Now,
// for reasons of its own: cheap enough for each batch of messages.
func (s *RingLeaseRenewer) Valid(now time.Time) bool { return s.handle.Valid(now) }

// Until is the moment on the monotonic clock of the process at which the ring lease is lost unless
// it is renewed; zero if there is none. A suspended machine may lose it before, by the wall clock:
// ask [RingLeaseRenewer.Valid] before work is done.
func (s *RingLeaseRenewer) Until() time.Time {
	if h := s.handle.holding.Load(); h != nil {
		return h.until
	}
	return time.Time{}
}

// SetMetadata updates the metadata in the background, or with the next lease. It returns
// store.ErrBadArgument if that is too long.
func (s *RingLeaseRenewer) SetMetadata(metadata []byte) error {
	if err := driver.CheckRingLease(s.typ, driver.RingLease{Runner: s.runner, Metadata: metadata}, s.ttl); err != nil {
		return err
	}
	s.metadata.Store(new(slices.Clone(metadata)))
	wake.Signal(s.handle.touch)
	return nil
}

// send makes one request to the store.
func (s *RingLeaseRenewer) send(ctx context.Context, r lease.Request) (storebase.Token, time.Duration, error) {
	own, token := driver.RingLease{Runner: s.runner, Metadata: *s.metadata.Load()}, storebase.Token(r.Token)
	switch r.Op {
	case lease.Acquire:
		token, err := s.locks.AcquireRingLease(ctx, s.typ, own, s.ttl)
		return token, s.ttl, err
	case lease.Renew:
		return token, s.ttl, s.locks.RenewRingLease(ctx, s.typ, own, token, s.ttl)
	case lease.Release:
		return 0, 0, s.locks.ReleaseRingLease(ctx, s.typ, s.runner, token)
	default:
		return s.read(ctx)
	}
}

// read returns the token of the runner's lease, and the time that it has left.
func (s *RingLeaseRenewer) read(ctx context.Context) (storebase.Token, time.Duration, error) {
	live, _, err := s.locks.Table(ctx, s.typ)
	for _, l := range live {
		if l.Runner == s.runner {
			return l.Token, l.Left, err
		}
	}
	return 0, 0, cmp.Or[error](err, storebase.ErrLeaseLost)
}
