package store

import (
	"context"
	"crypto/rand"
	"fmt"
	"time"

	"github.com/troupe-go/troupe/internal/storage/lease"
	"github.com/troupe-go/troupe/internal/storage/renewer"
)

// A Lease holds a named lock and renews it in the background until it is released, closed or lost.
// It counts from when each request was sent and expires a margin before the store does, so two
// handles never both report the lease as held. It cannot stop work in progress: guard writes with
// the fencing token.
type Lease struct {
	leases      Leases
	name, owner string
	ttl         time.Duration
	handle      *renewer.Handle
}

// NewLease makes a handle that holds nothing yet. It starts a goroutine, which
// ends with [Lease.Close].
func NewLease(leases Leases, c LeaseConfig) (*Lease, error) {
	timing, err := c.timing()
	if err != nil {
		return nil, err
	}
	l := &Lease{leases: leases, name: c.Name, owner: c.Owner + "/" + rand.Text(), ttl: timing.TTL}
	l.handle = renewer.Start(renewer.Config{What: fmt.Sprintf("lease %q", c.Name), Timing: timing, Send: l.send, Lost: c.Lost})
	return l, nil
}

// send makes one request to the store.
func (l *Lease) send(ctx context.Context, r lease.Request) (_ Token, left time.Duration, err error) {
	var h LeaseState
	switch r.Op {
	case lease.Acquire:
		h, err = l.leases.Acquire(ctx, l.name, l.owner, l.ttl)
	case lease.Renew:
		h, err = l.leases.Renew(ctx, l.name, l.owner, Token(r.Token), l.ttl)
	case lease.Release:
		err = l.leases.Release(ctx, l.name, l.owner, Token(r.Token))
	case lease.Read:
		h, err = l.leases.Holder(ctx, l.name)
		if err == nil && h.Owner != l.owner {
			err = ErrLeaseLost
		}
	}
	return h.Token, h.Left, err
}

// Name is that of the lease.
func (l *Lease) Name() string { return l.name }

// Owner is what others see as its holder, as in [HeldError].
func (l *Lease) Owner() string { return l.owner }

// Acquire acquires the lease, or confirms that it is held, and returns its token. It returns a
// [*HeldError] if another owner has it. Timeouts are retried, so give ctx a deadline. If ctx ends
// first, it returns [ErrUnknown] and releases in the background whatever the store granted.
func (l *Lease) Acquire(ctx context.Context) (Token, error) { return l.handle.Acquire(ctx) }

// Release stops holding the lease at once and waits for the store to free it. If ctx ends first, it
// returns an error and retries in the background. Releasing an unheld lease is not an error.
func (l *Lease) Release(ctx context.Context) error { return l.handle.Release(ctx) }

// Close releases the lease as [Lease.Release] does, and then ends the handle
// whether or not the store has answered. It waits for what runs in the
// background; only a driver that ignores its context can make that long. After
// Close the other methods act as if the store did not answer.
func (l *Lease) Close(ctx context.Context) error { return l.handle.Close(ctx) }

// Held reports whether the lease is held at this moment, and with which token. It reads the clock
// and nothing else: cheap enough for each batch of work.
func (l *Lease) Held() (Token, bool) { return l.handle.Held() }

// Valid is [Lease.Held] for a caller that has just called time.Now.
func (l *Lease) Valid(now time.Time) bool { return l.handle.Valid(now) }
