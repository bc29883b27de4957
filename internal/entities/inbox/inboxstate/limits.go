package inboxstate

import (
	"cmp"
	"time"

	"github.com/troupe-go/troupe/internal/basics/timing"
)

const (
	defaultAttempts = 10
	defaultRollOut  = 15 * time.Minute
)

// DefaultOutage is how long a message that fails temporarily is retried, unless its type has RetryFor.
const DefaultOutage = 24 * time.Hour

// The delay between two attempts doubles from firstRetry to LongestRetry.
const (
	firstRetry   = 100 * time.Millisecond
	LongestRetry = 30 * time.Second
)

// Limits say when the failing messages of an entity type become dead letters.
type Limits struct {
	attempts int
	rollOut  time.Duration // up to this age, a message waits for a deployment to bring its method
	retryFor time.Duration // up to this age, an unexpected error is retried beyond attempts
	outage   time.Duration // the same for a temporary error
}

// NewLimits applies the defaults to the settings of a deliver.Type. A type that chooses its number of
// attempts gets exactly those for temporary errors too. Any other type waits for an outage to end.
func NewLimits(attempts int, rollOut, retryFor time.Duration) Limits {
	l := Limits{attempts: cmp.Or(attempts, defaultAttempts), rollOut: cmp.Or(rollOut, defaultRollOut), retryFor: retryFor}
	if attempts == 0 {
		l.outage = cmp.Or(retryFor, DefaultOutage)
	}
	return l
}

// AwaitsDeployment reports whether a message of this age may still wait for a method to be deployed.
func (l Limits) AwaitsDeployment(age time.Duration) bool { return age < l.rollOut }

// retryPeriod returns the age up to which an error is retried, or 0 if only attempts limit it.
func (l Limits) retryPeriod(temporary bool) time.Duration {
	if temporary {
		return l.outage
	}
	return l.retryFor
}

// exhausted reports whether a message has had its last attempt. The counts include that attempt.
//
// A retry period does not replace the attempts, because a message can be old when it is first
// delivered. Attempts under a retry period are exempt from the plain limit. Otherwise, after a long
// outage, the first error of another kind would make a dead letter.
func (l Limits) exhausted(temporary bool, attempts, exempt int, age time.Duration) bool {
	if period := l.retryPeriod(temporary); period > 0 {
		return attempts >= l.attempts && age >= period
	}
	return attempts-exempt >= l.attempts
}

// reminderDelay returns how long failing messages may delay a reminder, which is about as long as
// the retries of one message take. It is never zero, so a few quick failures do not change the order.
func (l Limits) reminderDelay() time.Duration {
	return cmp.Or(retryTime(l.attempts+int(l.retryFor/LongestRetry)), time.Second)
}

// retryDelay returns the delay that follows a number of failed attempts.
func retryDelay(failures int) time.Duration {
	return timing.Backoff(failures-1, firstRetry, LongestRetry)
}

// retryTime returns the sum of the delays between a message's first attempts.
func retryTime(attempts int) (total time.Duration) {
	const doubling, atMost = 10, 1 << 20 // later delays are all the longest; atMost prevents an overflow
	for failures := 1; failures < min(attempts, doubling); failures++ {
		total += retryDelay(failures)
	}
	return total + time.Duration(min(max(attempts-doubling, 0), atMost))*LongestRetry
}
