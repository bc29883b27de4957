package cassandra

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/cassandra/internal/cql"
	"github.com/troupe-go/troupe/store/cassandra/internal/hint"
	"github.com/troupe-go/troupe/store/driver"
)

const (
	// transactionWriter is the writer of all transactions. None is repeated, so they need no receipts of their own.
	transactionWriter = "transactions"
	cleanupTimeout    = 2 * time.Second
)

// A transactor commits the writes of several entities in two phases; see "Two-phase commit" in
// docs/design/cassandra.md.
type transactor struct {
	commits  journal
	resolver *resolver
}

// CommitAll implements [driver.Journal]. The whole batch takes effect or none of it.
func (x transactor) CommitAll(ctx context.Context, b driver.Batch) error {
	if err := b.CheckAll(); err != nil {
		return err
	}
	if len(b.Writes) == 1 {
		return x.commits.Commit(ctx, b)
	}
	for {
		err := x.attempt(ctx, b.Writes)
		rival, gaveWay := errors.AsType[*rivalError](err)
		if !gaveWay {
			return err
		}
		if err := x.resolver.await(ctx, rival.holder.partition, rival.holder.header.prepared); err != nil {
			return err
		}
	}
}

func (x transactor) attempt(ctx context.Context, writes []driver.Write) error {
	commits := x.newCommits(writes)
	err := x.prepareAll(ctx, commits)
	if err == nil {
		err = claimPreparedKeys(ctx, commits)
	}
	if err != nil {
		x.abort(ctx, commits)
		return err
	}
	if err := x.commitPrepared(ctx, commits); err != nil {
		return cql.Unknown(errors.New(err.Error())) // not wrapped: it is no refusal
	}
	return nil
}

// newCommits makes the first write's entity the initiator.
func (x transactor) newCommits(writes []driver.Write) (commits []*commit) {
	p := preparation{ID: newNonce(), Initiator: nameOf(&writes[0]), Timeout: prepareTimeout(writes)}
	for i := range writes {
		c := x.resolver.newCommit(&writes[i])
		c.preparation = p
		commits = append(commits, c)
	}
	initiator := &commits[0].preparation
	for _, c := range commits[1:] {
		initiator.Participants = append(initiator.Participants, nameOf(c.write))
	}
	return commits
}

// prepareTimeout grows with the work, so that readers do not abort a large transaction each time.
func prepareTimeout(writes []driver.Write) time.Duration {
	const least, most, perRequest, bytesPerRequest = 2 * time.Second, 10 * time.Second, 100 * time.Millisecond, 64 << 10
	requests := cql.Sum(writes, func(w driver.Write) int {
		bytes := cql.Sum(w.Events, recordSize) + cql.Sum(w.Mail.Outbox, func(m driver.Message) int { return len(m.Data) })
		if w.Snapshot != nil {
			bytes += len(w.Snapshot.Data)
		}
		return 1 + len(w.UniqueKeys()) + bytes/bytesPerRequest
	})
	return min(least+time.Duration(requests)*perRequest, most)
}

// prepareAll prepares the initiator first. A participant whose initiator is not prepared can therefore be dropped.
func (x transactor) prepareAll(ctx context.Context, commits []*commit) error {
	prepare := func(c *commit) error {
		return c.run(ctx, x.commits.entities.partition(c.write.TypeID(), c.write.Entity))
	}
	errs := []error{prepare(commits[0])}
	if errs[0] == nil {
		errs = append(errs, cql.Each(len(commits)-1, func(i int) error { return prepare(commits[i+1]) })...)
	}
	refused := driver.Refusals{}
	for i, err := range errs {
		if driver.Refused(err) {
			refused[i] = err
		}
	}
	if len(refused) > 0 {
		return refused
	}
	return cmp.Or(errs...)
}

// abort drops the writes of a transaction whose decision was never sent. Readers drop those that it misses.
func (x transactor) abort(ctx context.Context, commits []*commit) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupTimeout)
	defer cancel()
	_ = cql.ForAll(commits, func(c *commit) error {
		err := x.resolver.drop(ctx, c.entities.partition(c.write.TypeID(), c.write.Entity), c.preparation.ID)
		if err == nil && c.applied != nil {
			c.entities.retract(ctx, c.applied.hints)
		}
		return err
	})
}

// commitPrepared stores the decision, applies the writes and relays their outboxes.
func (x transactor) commitPrepared(ctx context.Context, commits []*commit) error {
	initiator, err := x.resolver.decide(ctx, commits[0].applied.entity)
	if err != nil {
		return err
	}
	if initiator.header.prepared.ID != commits[0].preparation.ID {
		x.abort(ctx, commits)
		return errors.New("the transaction was slow, and a request that waited for one of its entities has aborted it")
	}
	var members []member
	var obsolete []hint.Key
	for _, c := range commits {
		members = append(members, member{c.applied.entity, c.write})
		obsolete = append(obsolete, hint.KeysOf(c.applied.hints)...)
	}
	members[0].entity = initiator
	applied, err := x.resolver.applyAll(ctx, members)
	if err != nil {
		return err
	}
	x.commits.entities.hints.Remove(ctx, obsolete...)
	err = x.commits.conclude(ctx, slices.DeleteFunc(applied, func(c commit) bool { return c.applied == nil }))
	if err != nil {
		return err
	}
	return x.commits.relay.finish(ctx, &members[0].entity) // if a reader has applied it
}

// checkMarker returns store.ErrAborted if the entity has the result that ends the write's transaction.
func (c *commit) checkMarker(ctx context.Context) error {
	marker := driver.ResultQuery{Entity: c.write.Entity, Key: driver.CommitKey(c.write.Transaction)}
	found, err := c.entities.results(ctx, c.write.TypeID(), []driver.ResultQuery{marker})
	if err == nil && found[0].Key != "" {
		return store.ErrAborted
	}
	return err
}

// prepare stores the write that trial would apply.
func (c *commit) prepare(ctx context.Context, trial *mutation) (entity, error) {
	e := trial.old
	if err := c.addEntries(ctx, trial); err != nil {
		return e, err
	}
	t, err := prepareInstead(trial, c.write, c.preparation)
	if err != nil {
		return e, err
	}
	applied, err := c.entities.run(ctx, t)
	if err != nil {
		return e, err
	}
	if !applied {
		return c.entities.readAfterConflict(ctx, e, e.db.Quorum)
	}
	c.done, c.applied, c.trial = true, t, trial
	return t.entity, nil
}
