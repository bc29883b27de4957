package engine

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/troupe-go/troupe/store"
)

var errRefusedInTransaction = fmt.Errorf("%w: the store has refused the entity's part of a transaction", errWithdrawn)

// A Transaction is one execution, as its initiator sees it.
type Transaction interface {
	// Commit sends the initiator's write with those of the participants, and releases them. Without keep, theirs
	// change nothing and only confirm what was read. After a rejection nothing is stored, and they stay locked.
	Commit(own store.Write, keep bool, send Sender) (_ Outcome, rejection error)
}

// A Sender makes one attempt to commit writes together. The first is the initiator's. Its error may be store.Refusals.
type Sender = func([]store.Write, []Read) (Outcome, error)

// An Outcome tells an entity what has become of its write.
type Outcome struct {
	Execution string
	Verdict   Verdict
	Writer    string // of the batch, if it was committed
	Batch     int64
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

// Marked makes a write a part of an execution. Without applied, it must be empty, and its entity needs no outcome.
func Marked(w store.Write, execution string, applied bool) store.Write {
	w.Transaction, w.Results = execution, append(slices.Clip(w.Results), newMarker(execution, applied, markerTTL))
	return w
}

// onlyConfirms reports whether a write was [Marked] as not applied.
func onlyConfirms(w *store.Write) bool {
	return w.Transaction != "" && w.Results[len(w.Results)-1].Data[0] == 0
}

// newMarker returns the result that says whether an execution has applied an entity's changes.
func newMarker(execution string, applied bool, ttl time.Duration) store.Result {
	r := store.Result{Key: store.CommitKey(execution), Data: []byte{0}, TTL: ttl}
	if applied {
		r.Data[0] = 1
	}
	return r
}

// commitWithOthers commits the write of a transaction's initiator.
func (s *stream) commitWithOthers(t Transaction, w store.Write, keep bool) (rejection, err error) {
	outcome, rejection := t.Commit(s.forTransaction(w), keep, s.sendAll)
	if rejection != nil {
		return rejection, nil
	}
	if err := s.settle(w.After, outcome); err != nil {
		return nil, err
	}
	return nil, s.concludeTransactions(w)
}

// sendAll is a [Sender].
func (s *stream) sendAll(writes []store.Write, reads []Read) (Outcome, error) {
	c, o := &commit{write: writes[0], others: writes[1:], reads: reads}, Outcome{Execution: writes[0].Transaction}
	for i := range writes {
		c.bytes += WriteSize(&writes[i])
	}
	err := s.await(s.actor, c)
	if err == nil {
		o.Verdict, o.Writer, o.Batch = Committed, c.batch.writer, c.batch.number
	} else if notApplied(err) {
		o.Verdict = Aborted
	}
	return o, err
}

// forTransaction addresses a write, and leaves most deletions of old events for afterwards.
func (s *stream) forTransaction(w store.Write) store.Write {
	w.Tenure, w.Entity, w.Prune = s.owner.Owned(), s.entity, min(w.Prune, s.pruned+blindPrune)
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
		_ = resolve(s.actor, s, o.Execution, after) // the entity's own write shows a lost shard or a restored database
		return errRefusedInTransaction
	default:
		return resolve(s.actor, s, o.Execution, after)
	}
}

// concludeTransactions takes the entity's committed writes as one. They must include its latest, because the store
// accepts a cleanup only at the entity's current sequence number.
func (s *stream) concludeTransactions(w store.Write) error {
	return s.conclude(s.actor, &commit{write: s.forTransaction(w), pruneTo: w.Prune}, nil)
}

// resolve stores an execution's marker unless its commit has, and returns nil if that has applied the entity's write.
// No later incarnation loads the entity until the marker is stored.
func resolve(ctx context.Context, s *stream, execution string, after int64) error {
	marker := newMarker(execution, false, store.WriterTTL)
	stored, detached, unpin := make(chan error, 1), *s, s.commits.pin(s.entity)
	go func() {
		err := detached.commit(detached.ctx, &commit{write: store.Write{After: after, Results: []store.Result{marker}}, bytes: rowCost})
		unpin()
		stored <- err
	}()
	var err error
	select {
	case err = <-stored:
	case <-ctx.Done():
		err = ctx.Err()
	}
	var found store.Result
	var unread error
	if err == nil || store.Refused(err) {
		found, unread = s.results.start(store.CommandID{Entity: s.entity, Key: marker.Key})(ctx)
	}
	switch {
	case bytes.Equal(found.Data, newMarker(execution, true, 0).Data):
		return nil
	case bytes.Equal(found.Data, marker.Data) && err == nil:
		return store.ErrAborted
	}
	return fmt.Errorf("%w: of a transaction: %s", store.ErrUnknown, fmt.Sprint(cmp.Or(err, unread))) // not wrapped: it is no refusal
}
