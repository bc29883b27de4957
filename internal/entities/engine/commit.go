package engine

import (
	"slices"
	"time"

	"github.com/troupe-go/troupe/store/driver"
)

// A commit is a write on its way to the store. An entity has one at a time, which bounds the queues.
type commit struct {
	write      driver.Write
	others     []driver.Write // of a transaction's participants
	reads      []Read
	pruneTo    int64 // deletions that follow the commit
	bytes      int
	large      bool     // expected to be slow
	optional   bool     // it gets one attempt, because nothing depends on it
	of         *Journal // of the entity that has sent it
	generation uint32   // see rewinds
	waiter     waiter

	followsDeletion bool    // see refusal
	link            *commit // the intake's

	// The writer that has taken the commit owns these.
	err     error         // the outcome
	batch   *appliedBatch // if it has succeeded
	failed  bool          // err is no outcome: the write must be sent again
	triedAt time.Time     // when the last attempt failed
	backoff time.Duration
	purged  error // the refusal that suggested a purge

	// The committer's mutex guards these.
	since    time.Time
	cause    error // the last failure of this entity's writes, while they are isolated
	sent     bool
	counted  bool // as work in the store, until it has ended or has failed outside a shared batch
	orphaned bool // the entity has stopped waiting
}

// A waiter receives the outcome of a commit.
type waiter interface {
	// stopped reports whether the entity is stopping. It is polled while a commit is overdue. blocked
	// means that the database keeps refusing this entity's write, which a handoff must not wait for.
	stopped(blocked bool) bool
	// ended is called once. It delays other entities by releaseWithin at most.
	ended(err error)
}

// isTransaction reports whether the commit gets only one attempt, because its entities settle an unknown outcome.
func (c *commit) isTransaction() bool { return c.write.Transaction != "" }

// uncount returns 1 if the commit has been counted as work until now, and otherwise 0.
func (c *commit) uncount() int {
	if !c.counted {
		return 0
	}
	c.counted = false
	return 1
}

// ownWrite returns the entity's write for a batch. A plain commit does not check revocations, so it stores their markers
// again. They are added to a copy, because the entity reads the results of a write that is in flight.
func (c *commit) ownWrite() driver.Write {
	w := c.write
	if !c.isTransaction() && len(w.Revoked) > 0 {
		w.Results = slices.Concat(w.Results, revocationMarkers(w.Revoked))
	}
	return w
}

func (c *commit) writes(yield func(*driver.Write) bool) {
	more := yield(&c.write)
	for i := 0; more && i < len(c.others); i++ {
		more = yield(&c.others[i])
	}
}

// An entityName identifies an entity among all types.
type entityName struct{ typ, key string }

func nameOf(w *driver.Write) entityName { return entityName{w.Ownership.Shard.Type, w.Entity} }

// refusalIn returns the outcome of a commit whose batch was refused, or nil if it must be sent again.
func (c *commit) refusalIn(refused map[entityName]error) error {
	if !c.isTransaction() {
		return c.refusal(refused[nameOf(&c.write)])
	}
	own := driver.Refusals{}
	for i, w := range slices.Collect(c.writes) {
		if err := refused[nameOf(w)]; err != nil {
			own[i] = err
		}
	}
	if len(own) == 0 {
		return nil
	}
	return own
}
