package engine

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/troupe-go/troupe/internal/basics/drops"
	"github.com/troupe-go/troupe/internal/basics/timing"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

// A shared batch that fails is split to find the cause. These limits keep the search for one write
// among 1,024 within two seconds.
const (
	minPatience    = 800 * time.Millisecond // for a whole batch
	partOfPatience = 4                      // a part of a batch gets this fraction
	parts          = 8
	jointTimeout   = 2 * time.Second // for a batch of transactions, which is not searched
	slowParts      = 3               // if the first parts all time out, no single write is to blame
)

// A writer sends one batch at a time, and learns its outcome before it sends the next.
type writer struct {
	journal   *Journal
	committer *committer
	warnings  *drops.Log
	role      string // the start of its name
	solo      bool   // see soloWriters
	impatient bool   // see maxImpatient

	name       string
	generation uint32 // a new one gets a new name, since the store may have forgotten the old
	number     int64
	applied    atomic.Pointer[appliedBatch]
	gathered   chan struct{} // of capacity 1

	firstAttempt bool      // of a solo writer's current write
	isMixed      bool      // its current batch has the transactions of several types; see nodeWriter
	aloneUntil   time.Time // it stays out of such batches

	// The committer's mutex guards these.
	waiting, flying []*commit
	running         bool
	failure         error // of the batch in flight
	expected        int   // commits that the next batch waits for
	gathering       bool  // it is waiting
}

// An appliedBatch is one that the store must not forget.
type appliedBatch struct {
	writer     string
	number     int64
	generation uint32
	at         time.Time
}

// An abandoned batch has failed, and its writes can be sent again. Its transactions are in doubt.
type abandoned struct {
	error
	timedOut bool
}

func newWriter(j *Journal, c *committer, role string) *writer {
	return &writer{journal: j, committer: c, role: role, name: role, warnings: drops.NewLog(j.log), gathered: make(chan struct{}, 1)}
}

func (w *writer) isShared() bool { return slices.Contains(w.committer.shared, w) }

func (w *writer) isJoint() bool { return slices.Contains(w.committer.joint, w) }

// commit gives each commit an outcome, or marks it as failed.
func (w *writer) commit(group []*commit) {
	if w.solo {
		w.commitSolo(group)
		return
	}
	if w.isJoint() {
		timeout := jointTimeout
		if w.committer.solo.always {
			timeout = storeTimeout
		}
		w.send(group, timeout)
		return
	}
	if !w.isShared() {
		if one := group[0]; w == w.committer.retrying {
			one.backoff = max(timing.Double(one.backoff, time.Second), 10*time.Millisecond)
			w.journal.sleep(one.backoff - time.Since(one.triedAt))
		}
		w.send(group, storeTimeout)
		return
	}
	began := time.Now()
	if failed, _ := w.send(group, w.patience()); len(failed) > len(w.committer.slow) {
		w.committer.patience.failedAfter(time.Now(), time.Since(began), len(failed))
		w.search(failed)
	}
}

// search commits the parts of a failed batch, until only single writes fail.
func (w *writer) search(group []*commit) {
	var suspects [][]*commit
	sent, slow, failures, began := 0, 0, 0, time.Now()
	for part := range slices.Chunk(group, (len(group)+parts-1)/parts) {
		failed, timedOut := w.send(part, w.patience()/partOfPatience)
		if sent++; timedOut {
			slow++
		}
		if slow == slowParts && sent == slowParts {
			// A batch that is one transaction loses all its progress at a timeout, so the next one gets longer. Other stores
			// have several slow writers, which work side by side. A longer timeout would only keep the writes from them.
			if len(w.committer.slow) == 1 {
				w.committer.patience.raise(time.Now(), 2*w.committer.patience.get())
			}
			return
		}
		failures += len(failed)
		if len(failed) > 1 {
			suspects = append(suspects, failed)
		}
	}
	if failures == 0 && !w.committer.solo.always { // no write is to blame, so the next batch of this size must get the time that it needs
		w.committer.patience.observe(time.Now(), max(3*time.Since(began), w.patience()))
	}
	for _, failed := range suspects {
		w.search(failed)
	}
}

// send commits a group without the writes that the store refuses. It returns the writes of an
// abandoned batch.
func (w *writer) send(group []*commit, timeout time.Duration) (failed []*commit, timedOut bool) {
	for len(group) > 0 {
		b := w.nextBatch(group)
		err := w.attempt(group, b, timeout)
		refused := refusedIn(b, err)
		cause, again := errors.AsType[abandoned](err)
		var rest []*commit
		for _, c := range group {
			c.err, c.failed, c.batch = err, again, w.applied.Load()
			if refused != nil {
				c.err = c.refusalIn(refused)
			}
			ownFault := refused == nil || !c.isTransaction() // each refused entity of a transaction finds the cause itself
			if c.err == nil && refused != nil {
				rest = append(rest, c)
			} else if ownFault && errors.Is(c.err, store.ErrRewound) {
				c.of.rewound(c.generation, c.err)
			}
		}
		if again {
			return group, cause.timedOut
		}
		group = rest
	}
	return nil, false
}

// refusedIn returns nil unless err has refusals.
func refusedIn(b driver.Batch, err error) (refused map[entityName]error) {
	refusals, _ := errors.AsType[driver.Refusals](err)
	if len(refusals) > 0 {
		refused = map[entityName]error{}
	}
	for i, err := range refusals {
		refused[nameOf(&b.Writes[i])] = err
	}
	return refused
}

// attempt sends one batch. Its outcome stays unknown only if the node ends.
func (w *writer) attempt(group []*commit, b driver.Batch, timeout time.Duration) error {
	if w.journal.ctx.Err() != nil {
		if slices.ContainsFunc(group, func(c *commit) bool { return !c.triedAt.IsZero() }) { // a part may be applied
			return fmt.Errorf("%w: the node stopped during a commit", store.ErrUnknown)
		}
		return errWithdrawn
	}
	began := time.Now()
	var err error
	b.Timeout = timeout
	if group[0].isTransaction() {
		err = w.commitTransactions(b)
	} else {
		err = w.commitOrAbandon(b)
	}
	now := time.Now()
	if err != nil {
		for _, c := range group {
			c.triedAt = now
		}
		return err
	}
	w.applied.Store(&appliedBatch{b.Writer, b.Number, w.generation, now})
	w.journal.observed.Meter(w.journal.ring.Type).Commit.Add(now.Sub(began))
	return nil
}

// commitTransactions makes one attempt. After an unknown outcome the writer takes a new name, as the store requires.
func (w *writer) commitTransactions(b driver.Batch) error {
	var err error
	if w.isMixed {
		err = w.requestMixed(b)
	} else {
		err = w.request(b, w.journal.db.CommitAll)
	}
	if err == nil || driver.Refused(err) {
		return err
	}
	if !w.isMixed {
		w.failing(err)
	}
	w.name = fmt.Sprint(w.role, "+", w.number)
	return abandoned{error: err}
}

// request sends a batch within its timeout.
func (w *writer) request(b driver.Batch, commit func(context.Context, driver.Batch) error) error {
	return w.journal.request(func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, b.Timeout+b.Timeout/4) // the store's own error says more
		defer cancel()
		return commit(ctx, b)
	})
}

// repeat sends a batch until its outcome is known.
func (w *writer) repeat(b driver.Batch) error {
	return w.journal.retry(func(ctx context.Context) error { return w.journal.db.Commit(ctx, b) }, w.failing)
}

func (w *writer) nextBatch(group []*commit) driver.Batch {
	if g := w.journal.rewinds.generation.Load(); g != w.generation {
		w.generation, w.name = g, fmt.Sprint(w.role, ".", g)
	}
	w.number++
	b := driver.Batch{Writer: w.name, Number: w.number}
	if last := w.applied.Load(); last.remembered(w.generation) && last.writer == w.name {
		b.Previous = last.number
	}
	fill(&b, group)
	return b
}

func (w *writer) commitOrAbandon(b driver.Batch) error {
	began := time.Now()
	cause := w.request(b, w.journal.db.Commit)
	took := time.Since(began)
	if cause == nil || driver.Refused(cause) {
		if took < minPatience/partOfPatience || w.isShared() { // an isolated write may be slow by itself
			w.committer.patience.observe(time.Now(), partOfPatience*took)
		}
		return cause
	}
	w.failing(cause)
	w.number++
	var applied bool
	err := w.journal.retry(func(ctx context.Context) (err error) {
		began = time.Now()
		applied, err = w.journal.db.Abandon(ctx, b)
		return err
	}, w.failing)
	if err == nil && !w.solo && !w.committer.solo.always { // Abandon changes no entity, so it shows whether every commit is slow
		w.committer.patience.raise(time.Now(), 2*partOfPatience*time.Since(began))
	}
	switch {
	case err != nil:
		return err
	case applied: // only Commit acknowledges a batch, and for a repeated one it changes nothing
		return w.repeat(b)
	}
	return abandoned{cause, took >= b.Timeout}
}

// patience returns the timeout of a first attempt.
func (w *writer) patience() time.Duration {
	if w.committer.solo.always && !w.impatient {
		return storeTimeout
	}
	return w.committer.patience.get()
}

// failing publishes the error of the batch in flight.
func (w *writer) failing(err error) (again bool) {
	w.committer.mu.Lock()
	w.failure = err
	entities, first := len(w.flying), w.flying[0].write.Entity
	w.committer.mu.Unlock()
	about := slog.Int("entities", entities)
	if entities == 1 {
		about = slog.String("entity", first)
	}
	w.warnings.Warn("journal commit failed; retrying", "commit", about, slog.Any("error", err))
	return true
}
