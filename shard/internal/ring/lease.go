package ring

import "time"

// maxVersion is how many bytes of the application's version count, because metadata is limited in size.
const maxVersion = 256

// A lease is this node's membership in the ring. The shell acquires and renews it, and reports each
// result. All locks of this node are valid only as long as its lease.
//
// The invariant is that a spent token is never used again, whatever the store says about it. Other
// nodes may already have acquired the locks of that lease.
type lease struct {
	token      uint64    // zero while there is no lease
	validUntil time.Time // zero while there is no lease
	spent      uint64    // the highest token that has ended
	regainedAt time.Time // when this lease replaced one that had ended; zero for the first
	hasEnded   bool      // a lease has ended in the current step

	failingSince time.Time // zero unless the lease is wanted, and the store has not renewed it in time
	failure      string    // the latest cause of that

	metadata Metadata
	encoded  []byte // the stored form of metadata
}

func (l *lease) isHeld() bool { return l.token != 0 }

// isLeaving reports whether this node is leaving or drained. It then hands off all its shards.
func (l *lease) isLeaving() bool { return l.metadata.Leaving }

// hasExpired reports whether the lease was not renewed in time.
func (l *lease) hasExpired(now time.Time) bool { return l.isHeld() && !now.Before(l.validUntil) }

// accepts reports whether a grant is of the current lease or a later one, and has not expired.
func (l *lease) accepts(now time.Time, g LeaseGranted) bool {
	return g.Token >= l.token && g.Token > l.spent && now.Before(g.Until)
}

// renew extends the current lease. Only that ends a failure, because a slow store may grant leases
// that it cannot renew in time.
func (l *lease) renew(until time.Time) {
	l.validUntil = until
	l.forgetFailure()
}

// begin starts a new lease. An earlier one must have ended.
func (l *lease) begin(now time.Time, g LeaseGranted) {
	l.token, l.validUntil = g.Token, g.Until
	if l.spent != 0 {
		l.regainedAt = now
	}
}

// end spends the current token.
func (l *lease) end() {
	l.spent, l.hasEnded = l.token, true
	l.token, l.validUntil, l.regainedAt = 0, time.Time{}, time.Time{}
}

// fail records why the lease was lost or could not be acquired.
func (l *lease) fail(now time.Time, cause string) {
	if l.failingSince.IsZero() {
		l.failingSince = now
	}
	l.failure = cause
}

func (l *lease) forgetFailure() { l.failingSince, l.failure = time.Time{}, "" }

// takeEnded reports whether a lease has ended since the last call.
func (l *lease) takeEnded() bool {
	hasEnded := l.hasEnded
	l.hasEnded = false
	return hasEnded
}

func (l *lease) setLeaving(isLeaving bool) {
	l.metadata.Leaving = isLeaving
	l.encode()
}

func (l *lease) setVersion(version string) {
	version = version[:min(len(version), maxVersion)]
	if version != l.metadata.Version {
		l.metadata.Version = version
		l.encode()
	}
}

func (l *lease) setImpatient(isImpatient bool) {
	if isImpatient != l.metadata.Impatient {
		l.metadata.Impatient = isImpatient
		l.encode()
	}
}

// encode makes a new slice each time, because the shell keeps the previous one.
func (l *lease) encode() { l.encoded = l.metadata.Append(nil) }

// desired returns what the shell must do about the lease.
func (l *lease) desired(isWanted bool) DesiredLease {
	return DesiredLease{Wanted: isWanted, Spent: l.spent, Metadata: l.encoded}
}
