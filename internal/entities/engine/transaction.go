package engine

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/troupe-go/troupe/internal/storage/marker"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

var errRefusedInTransaction = fmt.Errorf("%w: the store has refused the entity's part of a transaction", errWithdrawn)

// A Transaction is one execution, as its initiator sees it.
type Transaction interface {
	// Commit sends the initiator's write with those of the participants, and releases them. Without keep, theirs
	// change nothing and only confirm what was read. After a rejection nothing is stored, and they stay locked.
	Commit(own driver.Write, keep bool, send Sender) (_ Outcome, rejection error)
}

// A Sender makes one attempt to commit writes together. The first is the initiator's. Its error may be driver.Refusals.
type Sender = func([]driver.Write, []Read) (Outcome, error)

// An Outcome tells an entity what has become of its write.
type Outcome struct {
	Execution string
	Verdict   Verdict
	Writer    string // of the batch, if it was committed
	Batch     int64
	// Outdated means that the commit was aborted because of a promise, a read of an index or a marker.
	Outdated bool `cbor:",omitempty"`
}

// A Verdict is the main part of an [Outcome]. Its values are sent between nodes.
type Verdict uint8

// The verdicts.
const (
	InDoubt Verdict = iota
	Committed
	Aborted
	Refused // aborted because of this entity's write, so its state in memory may be wrong
)

// markerTTL is how long an entity that has missed the outcome can read it. After that it restarts.
const markerTTL = time.Hour

// A decision is the content of a marker. Its values are stored.
type decision byte

const (
	nothingApplied decision = iota
	allApplied
	rejectionApplied // only the initiator's write; only a shared marker has this value
)

// errOnlyRejection is an abort for a participant, and a commit for the initiator.
var errOnlyRejection = fmt.Errorf("%w: only its rejection is stored", store.ErrAborted)

// AsInitiator makes a write the first of an execution. Without keep, the others change nothing.
func AsInitiator(w driver.Write, execution string, keep bool) driver.Write {
	if marker.IsShared(execution) && !keep {
		return marked(w, execution, rejectionApplied)
	}
	return marked(w, execution, allApplied)
}

// AsParticipant makes a write a further part of an execution. Without keep, it only confirms the entity's state.
func AsParticipant(w driver.Write, execution string, keep bool) driver.Write {
	d := allApplied
	if !keep {
		w, d = driver.Write{Ownership: w.Ownership, Entity: w.Entity, After: w.After, EmptyInbox: w.EmptyInbox}, nothingApplied
	}
	if marker.IsShared(execution) {
		w.Transaction = execution
		return w
	}
	return marked(w, execution, d)
}

func marked(w driver.Write, execution string, d decision) driver.Write {
	w.Transaction, w.Results = execution, append(slices.Clip(w.Results), newMarker(execution, d, markerTTL))
	return w
}

// onlyConfirms reports whether a write is that of a participant that changes nothing.
func onlyConfirms(w *driver.Write) bool {
	if marker.IsShared(w.Transaction) {
		return w.Empty()
	}
	return w.Transaction != "" && says(w.Results[len(w.Results)-1], nothingApplied)
}

// newMarker returns the result that records the end of an execution or of a promise.
func newMarker(name string, d decision, ttl time.Duration) driver.Result {
	return driver.Result{Key: driver.CommitKey(name), Data: []byte{byte(d)}, TTL: ttl}
}

func says(r driver.Result, d decision) bool { return bytes.Equal(r.Data, []byte{byte(d)}) }

// commitWithOthers commits the write of a transaction's initiator.
func (s *stream) commitWithOthers(t Transaction, w driver.Write, keep bool) (rejection, err error) {
	outcome, rejection := t.Commit(s.forTransaction(w), keep, s.sendAll)
	if rejection != nil {
		return rejection, nil
	}
	err = s.settle(w.After, outcome)
	if err != nil && !errors.Is(err, errOnlyRejection) {
		return nil, err
	}
	return nil, s.concludeTransactions(w)
}

// sendAll is a [Sender].
func (s *stream) sendAll(writes []driver.Write, reads []Read) (Outcome, error) {
	c, o := &commit{write: writes[0], others: writes[1:], reads: reads}, Outcome{Execution: writes[0].Transaction}
	for i := range writes {
		c.bytes += WriteSize(&writes[i])
	}
	err := s.await(s.actor, c)
	if err == nil {
		o.Verdict, o.Writer, o.Batch = Committed, c.batch.writer, c.batch.number
	} else if notApplied(err) {
		o.Verdict, o.Outdated = Aborted, errors.Is(err, store.ErrAborted)
	}
	return o, err
}

// forTransaction addresses a write, and leaves most deletions of old events for afterwards.
func (s *stream) forTransaction(w driver.Write) driver.Write {
	w.Ownership, w.Entity, w.Prune = s.owner.Owned(), s.entity, min(w.Prune, s.pruned+blindPrune)
	return w
}

// settle takes the outcome of the entity's write in a transaction. It returns store.ErrAborted if that will never be
// applied. After any other error the entity must restart.
func (s *stream) settle(after int64, o Outcome) error {
	switch o.Verdict {
	case Aborted:
		return store.ErrAborted
	case Committed:
		s.foreign.add(o.Writer, o.Batch, s.generation)
		return nil
	case Refused:
		_ = resolve(s.actor, s, o, after) // the entity's own write shows a lost shard or a restored database
		return errRefusedInTransaction
	default:
		return resolve(s.actor, s, o, after)
	}
}

// concludeTransactions takes the entity's committed writes as one. They must include its latest, because the store
// accepts a cleanup only at the entity's current sequence number.
func (s *stream) concludeTransactions(w driver.Write) error {
	return s.conclude(s.actor, &commit{write: s.forTransaction(w), pruneTo: w.Prune}, nil)
}

// resolve stores an execution's marker unless its commit has, and returns nil if that has applied the entity's write.
// No later incarnation loads the entity until the marker is stored.
func resolve(ctx context.Context, s *stream, o Outcome, after int64) error {
	abort := newMarker(o.Execution, nothingApplied, driver.WriterTTL)
	stored, detached, unpin := make(chan error, 1), *s, s.commits.pin(s.entity)
	go func() {
		err := detached.commit(detached.ctx, &commit{write: driver.Write{After: after, Results: []driver.Result{abort}}, bytes: rowCost})
		if o.Verdict == InDoubt && !excludesLateCommit(err) {
			detached.promises.distrust(detached.owner.Owned())
		}
		unpin()
		stored <- err
	}()
	var err error
	select {
	case err = <-stored:
	case <-ctx.Done():
		err = ctx.Err()
	}
	var found driver.Result
	var unread error
	if err == nil || driver.Refused(err) {
		found, unread = s.results.start(driver.ResultQuery{Entity: s.entity, Key: abort.Key})(ctx)
	}
	switch {
	case says(found, allApplied):
		return nil
	case says(found, rejectionApplied) && err == nil:
		return errOnlyRejection
	case says(found, nothingApplied) && err == nil:
		return store.ErrAborted
	}
	return fmt.Errorf("%w: of a transaction: %s", store.ErrUnknown, fmt.Sprint(cmp.Or(err, unread))) // not wrapped: it is no refusal
}

// excludesLateCommit takes the error of the write with which an entity has tried to abort a transaction.
func excludesLateCommit(err error) bool {
	return err == nil || driver.Refused(err) && !errors.Is(err, store.ErrRewound)
}
