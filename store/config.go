package store

import (
	"errors"
	"fmt"
	"time"

	"github.com/troupe-go/troupe/internal/storage/lease"
	"github.com/troupe-go/troupe/internal/storage/renewer"
	"github.com/troupe-go/troupe/store/driver"
)

// LeaseConfig describes a lease and how it is renewed. The zero durations have defaults that follow
// from TTL and fit together.
type LeaseConfig struct {
	// Name is what is locked. Required; of any length, see [driver.Key].
	Name string
	// Owner identifies the holder, for example by address and incarnation. Required. Random digits
	// are appended to make each handle unique.
	Owner string
	// TTL is how long the lease lasts without a renewal, and so how long others
	// wait after a crash of its holder; 10 s by default.
	TTL time.Duration
	// Renew is the time between two renewals; a fifth of TTL by default.
	Renew time.Duration
	// Try bounds each request to the store; a fifth of TTL by default. Renew, Try
	// and Margin must leave time for a second try within TTL.
	Try time.Duration
	// Margin is how much earlier than the store the handle considers the lease expired, to allow
	// for clock drift. The default, an eighth of TTL, covers two clocks that are each 5 % off.
	Margin time.Duration
	// Lost, if set, is called each time that the lease is lost although it was neither released nor
	// closed: once, on a goroutine of its own, with an [ErrLeaseLost] that says why. [Lease.Held]
	// says no before the call. [Lease.Close] waits for it, so it must not call Close.
	Lost func(error)
}

// timing gives the durations with defaults, or all that is wrong with them.
func (c LeaseConfig) timing() (lease.Config, error) {
	t, err := renewer.Timing(fmt.Sprintf("lease %q", c.Name), c.TTL, c.Renew, c.Try, c.Margin)
	return t, errors.Join(driver.CheckLease(c.Name, c.Owner, t.TTL), err)
}
