package work

import (
	"cmp"
	"errors"
	"math"
	"time"
)

const defaultTimeout = 10 * time.Minute // of an attempt

// Forever is a Policy.RetryFor without a limit.
const Forever time.Duration = math.MaxInt64

// MaxLost is how many runs in a row may end with their process. It stops work that crashes it.
const MaxLost = 10

// A Policy says how work is retried. Zero fields mean the defaults, which package entity documents.
type Policy struct {
	Attempts                          int
	RetryFor, First, Longest, Timeout time.Duration
	Interruptible                     bool
	Need                              Need

	Isolation int // the sql.IsolationLevel of a SQL step
	// Settles means that a cancellation asks a step to end itself, through Attempt.Stopping. It gets an attempt for
	// that at once, without a permit.
	Settles bool
	// Atomic means that a step which ends with an error has had no effect.
	Atomic bool
}

// Option returns an entity.Option, which O must be, that changes a Policy.
func Option[O ~func(S), S interface{ RetryPolicy() *Policy }](change func(*Policy)) O {
	return func(s S) { change(s.RetryPolicy()) }
}

// Century is the longest delay or timeout. It keeps sums from overflowing.
const Century = 100 * 365 * 24 * time.Hour

// A Delayed error chooses the delay before the next attempt.
type Delayed struct {
	After time.Duration
	Err   error
}

func (d Delayed) Error() string { return d.Err.Error() }

func (d Delayed) Unwrap() error { return d.Err }

// DelayOf returns the delay that an error has chosen, or 0.
func DelayOf(err error) time.Duration {
	d, _ := errors.AsType[Delayed](err)
	return min(d.After, Century)
}

// Complete validates p and fills in its defaults.
func (p Policy) Complete() (Policy, error) {
	if p.Attempts < 0 || min(p.RetryFor, p.First, p.Longest, p.Timeout) < 0 || p.Longest > 0 && p.Longest < p.First {
		return p, errors.New("no option may be negative, and Backoff must not start above its limit")
	}
	if p.Attempts == 0 {
		p.Attempts, p.RetryFor = math.MaxInt, cmp.Or(p.RetryFor, 24*time.Hour)
	}
	p.RetryFor = cmp.Or(p.RetryFor, Forever)
	p.First = cmp.Or(p.First, min(time.Second, cmp.Or(p.Longest, time.Second)))
	p.Longest = min(cmp.Or(p.Longest, max(time.Minute, p.First)), Century)
	p.Timeout = min(cmp.Or(p.Timeout, defaultTimeout), Century)
	return p, nil
}

// Endless reports whether the policy never gives up.
func (p Policy) Endless() bool { return p.RetryFor == Forever && p.Attempts == math.MaxInt }

// Delay returns the backoff after a number of failures. jitter is from 0 to 1.
func (p Policy) Delay(failures int, jitter float64) time.Duration {
	return time.Duration(min(math.Ldexp(float64(p.First), min(failures-1, 64)), float64(p.Longest)) * (1 - jitter/5))
}

// Retry returns when to try again after a failure. The last attempt starts at the time limit.
func (p Policy) Retry(failures int, elapsed time.Duration, jitter float64) (after time.Duration, ok bool) {
	return min(p.Delay(failures, jitter), p.RetryFor-max(elapsed, 0)), failures < p.Attempts && elapsed < p.RetryFor
}
