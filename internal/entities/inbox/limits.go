package inbox

import (
	"cmp"
	"time"
)

// This file decides when a failing message is given up. It reads no clock.

func (l Limits) withDefaults() Limits {
	if l.Attempts == 0 {
		l.outage = cmp.Or(l.RetryFor, defaultOutage)
	}
	l.Backlog, l.Attempts, l.RollOut = cmp.Or(l.Backlog, defaultBacklog), cmp.Or(l.Attempts, defaultAttempts), cmp.Or(l.RollOut, defaultRollOut)
	return l
}

// patience returns the age up to which a failure is spared: it does not count towards Attempts.
func (l Limits) patience(outage bool) time.Duration {
	if outage {
		return l.outage
	}
	return l.RetryFor
}

// exhausted reports whether a message becomes a dead letter after a failure, which the counts include.
func (l Limits) exhausted(outage bool, attempts, spared int, age time.Duration) bool {
	if patience := l.patience(outage); patience > 0 {
		return attempts >= l.Attempts && age >= patience
	}
	return attempts-spared >= l.Attempts
}

// reminderAttempts returns for how many failed attempts of its entity's messages a reminder waits.
func (l Limits) reminderAttempts() int { return l.Attempts + int(l.RetryFor/longestRetry) }
