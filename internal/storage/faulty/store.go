package faulty

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/troupe-go/troupe/store"
)

// A Request is one call of the underlying store. Unless it is awaited, its results are discarded, so it may run
// after its caller has returned.
type Request func(ctx context.Context, awaited bool) error

// An Injector decides whether and when a request is carried out, and which error its caller gets.
type Injector interface {
	Inject(context.Context, Access, Request) error
}

// A Store passes each call to another store through an [Injector]. Its methods are part of the API of
// storetest.Faulty.
type Store struct {
	db     store.Store
	faults Injector
}

// Wrap returns db with faults.
func Wrap(db store.Store, faults Injector) Store { return Store{db, faults} }

// get makes a call that has a result.
func get[T any](ctx context.Context, s Store, a Access, call func(context.Context, store.Store) (T, error)) (none T, _ error) {
	var answer T
	err := s.faults.Inject(ctx, a, func(ctx context.Context, awaited bool) error {
		v, err := call(ctx, s.db)
		if awaited {
			answer = v
		}
		return err
	})
	if errors.Is(err, store.ErrUnknown) {
		return none, err
	}
	return answer, err
}

// do is get for a call without a result.
func do(ctx context.Context, s Store, a Access, call func(context.Context, store.Store) error) error {
	_, err := get(ctx, s, a, func(ctx context.Context, db store.Store) (bool, error) { return true, call(ctx, db) })
	return err
}

// A pair holds the two results of a call.
type pair[A, B any] struct {
	first  A
	second B
}

func pairOf[A, B any](a A, b B, err error) (pair[A, B], error) { return pair[A, B]{a, b}, err }

// Close closes the other store, under any fault.
func (s Store) Close() error { return s.db.Close() }

// Acquire implements [store.Leases].
func (s Store) Acquire(ctx context.Context, name, owner string, ttl time.Duration) (store.Holding, error) {
	return get(ctx, s, Write, func(ctx context.Context, db store.Store) (store.Holding, error) {
		return db.Acquire(ctx, name, owner, ttl)
	})
}

// Renew implements [store.Leases].
func (s Store) Renew(ctx context.Context, name, owner string, token store.Token, ttl time.Duration) (store.Holding, error) {
	return get(ctx, s, Write, func(ctx context.Context, db store.Store) (store.Holding, error) {
		return db.Renew(ctx, name, owner, token, ttl)
	})
}

// Release implements [store.Leases].
func (s Store) Release(ctx context.Context, name, owner string, token store.Token) error {
	return do(ctx, s, Write, func(ctx context.Context, db store.Store) error { return db.Release(ctx, name, owner, token) })
}

// Holder implements [store.Leases].
func (s Store) Holder(ctx context.Context, name string) (store.Holding, error) {
	return get(ctx, s, Read, func(ctx context.Context, db store.Store) (store.Holding, error) { return db.Holder(ctx, name) })
}

// Found implements [store.Founding].
func (s Store) Found(ctx context.Context, cluster, proposal string, ttl time.Duration) (string, error) {
	return get(ctx, s, Write, func(ctx context.Context, db store.Store) (string, error) {
		return db.Found(ctx, cluster, proposal, ttl)
	})
}

// Register implements [store.Runners].
func (s Store) Register(ctx context.Context, r store.Runner, ttl time.Duration) (store.Generation, error) {
	return get(ctx, s, Write, func(ctx context.Context, db store.Store) (store.Generation, error) { return db.Register(ctx, r, ttl) })
}

// Refresh implements [store.Runners].
func (s Store) Refresh(ctx context.Context, r store.Runner, g store.Generation, ttl time.Duration) error {
	return do(ctx, s, Write, func(ctx context.Context, db store.Store) error { return db.Refresh(ctx, r, g, ttl) })
}

// Remove implements [store.Runners].
func (s Store) Remove(ctx context.Context, r store.Runner, g store.Generation) error {
	return do(ctx, s, Write, func(ctx context.Context, db store.Store) error { return db.Remove(ctx, r, g) })
}

// Live implements [store.Runners].
func (s Store) Live(ctx context.Context, cluster string) ([]store.LiveRunner, error) {
	return get(ctx, s, Read, func(ctx context.Context, db store.Store) ([]store.LiveRunner, error) { return db.Live(ctx, cluster) })
}

// Lapsed implements [store.Runners].
func (s Store) Lapsed(ctx context.Context, cluster string) ([]store.Runner, error) {
	return get(ctx, s, Read, func(ctx context.Context, db store.Store) ([]store.Runner, error) { return db.Lapsed(ctx, cluster) })
}

// Claim implements [store.State].
func (s Store) Claim(ctx context.Context, t store.Tenure) error {
	return do(ctx, s, Write, func(ctx context.Context, db store.Store) error { return db.Claim(ctx, t) })
}

// Get implements [store.State].
func (s Store) Get(ctx context.Context, shard store.Shard, key string) (store.Entry, error) {
	return get(ctx, s, Read, func(ctx context.Context, db store.Store) (store.Entry, error) { return db.Get(ctx, shard, key) })
}

// Put implements [store.State].
func (s Store) Put(ctx context.Context, t store.Tenure, key string, at store.Revision, value []byte) (store.Revision, error) {
	value = slices.Clone(value)
	return get(ctx, s, Write, func(ctx context.Context, db store.Store) (store.Revision, error) {
		return db.Put(ctx, t, key, at, value)
	})
}

// Delete implements [store.State].
func (s Store) Delete(ctx context.Context, t store.Tenure, key string, at store.Revision) (store.Revision, error) {
	return get(ctx, s, Write, func(ctx context.Context, db store.Store) (store.Revision, error) { return db.Delete(ctx, t, key, at) })
}

// List implements [store.State].
func (s Store) List(ctx context.Context, shard store.Shard, after string, limit int) ([]store.Entry, error) {
	return get(ctx, s, Read, func(ctx context.Context, db store.Store) ([]store.Entry, error) {
		return db.List(ctx, shard, after, limit)
	})
}

// Sit implements [store.Locks].
func (s Store) Sit(ctx context.Context, r store.Ring, seat store.Seat, ttl time.Duration) (store.Token, error) {
	return get(ctx, s, Write, func(ctx context.Context, db store.Store) (store.Token, error) { return db.Sit(ctx, r, seat, ttl) })
}

// Keep implements [store.Locks].
func (s Store) Keep(ctx context.Context, r store.Ring, seat store.Seat, token store.Token, ttl time.Duration) error {
	return do(ctx, s, Write, func(ctx context.Context, db store.Store) error { return db.Keep(ctx, r, seat, token, ttl) })
}

// Rise implements [store.Locks].
func (s Store) Rise(ctx context.Context, r store.Ring, runner string, token store.Token) error {
	return do(ctx, s, Write, func(ctx context.Context, db store.Store) error { return db.Rise(ctx, r, runner, token) })
}

// Take implements [store.Locks].
func (s Store) Take(ctx context.Context, r store.Ring, runner string, token store.Token, shards []string) ([]store.Lock, error) {
	shards = slices.Clone(shards)
	return get(ctx, s, Write, func(ctx context.Context, db store.Store) ([]store.Lock, error) {
		return db.Take(ctx, r, runner, token, shards)
	})
}

// Give implements [store.Locks].
func (s Store) Give(ctx context.Context, r store.Ring, runner string, token store.Token, locks []store.Lock) error {
	locks = slices.Clone(locks)
	return do(ctx, s, Write, func(ctx context.Context, db store.Store) error { return db.Give(ctx, r, runner, token, locks) })
}

// Table implements [store.Locks].
func (s Store) Table(ctx context.Context, r store.Ring) ([]store.TakenSeat, []store.Lock, error) {
	p, err := get(ctx, s, Read, func(ctx context.Context, db store.Store) (pair[[]store.TakenSeat, []store.Lock], error) {
		return pairOf(db.Table(ctx, r))
	})
	return p.first, p.second, err
}

// RaiseTerm implements [store.Locks].
func (s Store) RaiseTerm(ctx context.Context, r store.Ring, atLeast uint64) (uint64, error) {
	return get(ctx, s, Write, func(ctx context.Context, db store.Store) (uint64, error) { return db.RaiseTerm(ctx, r, atLeast) })
}

// SampleKeys implements [store.State].
func (s Store) SampleKeys(ctx context.Context, r store.Ring, after string) ([]store.ShardKey, error) {
	return get(ctx, s, Read, func(ctx context.Context, db store.Store) ([]store.ShardKey, error) {
		return db.SampleKeys(ctx, r, after)
	})
}

// Enqueue implements [store.Inbox].
func (s Store) Enqueue(ctx context.Context, b store.MessageBatch) error {
	b.Messages = slices.Clone(b.Messages)
	return do(ctx, s, Commit, func(ctx context.Context, db store.Store) error { return db.Enqueue(ctx, b) })
}

// Receive implements [store.Inbox].
func (s Store) Receive(ctx context.Context, r store.Ring, entities []string, now int64) ([]store.MessagePage, error) {
	return get(ctx, s, Read, func(ctx context.Context, db store.Store) ([]store.MessagePage, error) {
		return db.Receive(ctx, r, entities, now)
	})
}

// Pending implements [store.Inbox].
func (s Store) Pending(ctx context.Context, cluster string, after store.Position, until int64, limit int) ([]store.Message, error) {
	return get(ctx, s, Read, func(ctx context.Context, db store.Store) ([]store.Message, error) {
		return db.Pending(ctx, cluster, after, until, limit)
	})
}

// RecordFailure implements [store.Inbox].
func (s Store) RecordFailure(ctx context.Context, cluster string, m store.Message, dead bool, next int64) error {
	return do(ctx, s, Write, func(ctx context.Context, db store.Store) error { return db.RecordFailure(ctx, cluster, m, dead, next) })
}

// DeadLetters implements [store.Inbox].
func (s Store) DeadLetters(ctx context.Context, cluster string, after int64, limit int) ([]store.Message, error) {
	return get(ctx, s, Read, func(ctx context.Context, db store.Store) ([]store.Message, error) {
		return db.DeadLetters(ctx, cluster, after, limit)
	})
}

// CountDeadLetters implements [store.Inbox].
func (s Store) CountDeadLetters(ctx context.Context, cluster string) (map[string]int, error) {
	return get(ctx, s, Read, func(ctx context.Context, db store.Store) (map[string]int, error) {
		return db.CountDeadLetters(ctx, cluster)
	})
}

// RemoveDeadLetter implements [store.Inbox].
func (s Store) RemoveDeadLetter(ctx context.Context, cluster string, id int64, retry bool, now int64) (bool, error) {
	return get(ctx, s, Write, func(ctx context.Context, db store.Store) (bool, error) {
		return db.RemoveDeadLetter(ctx, cluster, id, retry, now)
	})
}

// EraseDeadLetters implements [store.Inbox].
func (s Store) EraseDeadLetters(ctx context.Context, r store.Ring, entity string) error {
	return do(ctx, s, Write, func(ctx context.Context, db store.Store) error { return db.EraseDeadLetters(ctx, r, entity) })
}

// RetryReminder implements [store.Inbox].
func (s Store) RetryReminder(ctx context.Context, cluster string, letter int64, m store.Message, due int64) (found bool, err error) {
	return get(ctx, s, Write, func(ctx context.Context, db store.Store) (bool, error) {
		return db.RetryReminder(ctx, cluster, letter, m, due)
	})
}

// IndexRows implements [store.Indexer].
func (s Store) IndexRows(ctx context.Context, r store.Ring, q store.IndexRange) ([]store.IndexRow, error) {
	return get(ctx, s, Read, func(ctx context.Context, db store.Store) ([]store.IndexRow, error) { return db.IndexRows(ctx, r, q) })
}

// KeyOwners implements [store.Indexer].
func (s Store) KeyOwners(ctx context.Context, r store.Ring, keys []store.UniqueKey) ([]string, error) {
	return get(ctx, s, Read, func(ctx context.Context, db store.Store) ([]string, error) { return db.KeyOwners(ctx, r, keys) })
}

// DropIndex implements [store.Indexer].
func (s Store) DropIndex(ctx context.Context, r store.Ring, index string, limit int) (done bool, err error) {
	return get(ctx, s, Write, func(ctx context.Context, db store.Store) (bool, error) { return db.DropIndex(ctx, r, index, limit) })
}

// EntriesOf implements [store.Indexer].
func (s Store) EntriesOf(ctx context.Context, r store.Ring, entities []string) ([][]store.IndexEntries, error) {
	return get(ctx, s, Read, func(ctx context.Context, db store.Store) ([][]store.IndexEntries, error) {
		return db.EntriesOf(ctx, r, entities)
	})
}

// Commit implements [store.Journal].
func (s Store) Commit(ctx context.Context, b store.Batch) error {
	return do(ctx, s, Commit, func(ctx context.Context, db store.Store) error { return db.Commit(ctx, b) })
}

// Abandon implements [store.Journal].
func (s Store) Abandon(ctx context.Context, b store.Batch) (applied bool, err error) {
	b.Writes = slices.Clone(b.Writes)
	return get(ctx, s, Write, func(ctx context.Context, db store.Store) (bool, error) { return db.Abandon(ctx, b) })
}

// Load implements [store.Journal].
func (s Store) Load(ctx context.Context, r store.Ring, queries []store.Query) ([]store.History, error) {
	return get(ctx, s, Read, func(ctx context.Context, db store.Store) ([]store.History, error) { return db.Load(ctx, r, queries) })
}

// Results implements [store.Journal].
func (s Store) Results(ctx context.Context, r store.Ring, commands []store.CommandID) ([]store.Result, error) {
	return get(ctx, s, Read, func(ctx context.Context, db store.Store) ([]store.Result, error) {
		return db.Results(ctx, r, commands)
	})
}

// ResultKeys implements [store.Journal].
func (s Store) ResultKeys(ctx context.Context, r store.Ring, entity, after string, limit int) ([]string, error) {
	return get(ctx, s, Read, func(ctx context.Context, db store.Store) ([]string, error) {
		return db.ResultKeys(ctx, r, entity, after, limit)
	})
}

// ExpireResults implements [store.Journal].
func (s Store) ExpireResults(ctx context.Context, limit int) (int, error) {
	return get(ctx, s, Write, func(ctx context.Context, db store.Store) (int, error) { return db.ExpireResults(ctx, limit) })
}

// ShardEvents implements [store.Journal].
func (s Store) ShardEvents(ctx context.Context, shard store.Shard, after int64, limit int) ([]store.ShardEvent, error) {
	return get(ctx, s, Read, func(ctx context.Context, db store.Store) ([]store.ShardEvent, error) {
		return db.ShardEvents(ctx, shard, after, limit)
	})
}

// CommitAll implements [store.Journal].
func (s Store) CommitAll(ctx context.Context, b store.Batch) error {
	return do(ctx, s, Transaction, func(ctx context.Context, db store.Store) error { return db.CommitAll(ctx, b) })
}

// Isolates implements [store.Isolator].
func (s Store) Isolates() bool {
	db, ok := s.db.(store.Isolator)
	return ok && db.Isolates()
}

// Arbitrates implements [store.Arbiter].
func (s Store) Arbitrates() bool {
	db, ok := s.db.(store.Arbiter)
	return ok && db.Arbitrates()
}

// Entities implements [store.Journal].
func (s Store) Entities(ctx context.Context, r store.Ring, after string, limit int) ([]store.Listed, error) {
	return get(ctx, s, Read, func(ctx context.Context, db store.Store) ([]store.Listed, error) {
		return db.Entities(ctx, r, after, limit)
	})
}

// Purge implements [store.Journal].
func (s Store) Purge(ctx context.Context, r store.Ring, after string, limit int, now time.Time) (next string, purged int, err error) {
	p, err := get(ctx, s, Read, func(ctx context.Context, db store.Store) (pair[string, int], error) {
		return pairOf(db.Purge(ctx, r, after, limit, now))
	})
	return p.first, p.second, err
}

// RegisterProjection implements [store.Projections].
func (s Store) RegisterProjection(ctx context.Context, p store.Projection) error {
	return do(ctx, s, Write, func(ctx context.Context, db store.Store) error { return db.RegisterProjection(ctx, p) })
}

// SetProjectionMode implements [store.Projections].
func (s Store) SetProjectionMode(ctx context.Context, id store.ProjectionID, mode store.ProjectionMode) error {
	return do(ctx, s, Write, func(ctx context.Context, db store.Store) error { return db.SetProjectionMode(ctx, id, mode) })
}

// RewindProjection implements [store.Projections].
func (s Store) RewindProjection(ctx context.Context, id store.ProjectionID) error {
	return do(ctx, s, Write, func(ctx context.Context, db store.Store) error { return db.RewindProjection(ctx, id) })
}

// SaveOffsets implements [store.Projections].
func (s Store) SaveOffsets(ctx context.Context, c store.Checkpoint) error {
	c.Offsets = slices.Clone(c.Offsets)
	return do(ctx, s, Write, func(ctx context.Context, db store.Store) error { return db.SaveOffsets(ctx, c) })
}

// ListProjections implements [store.Projections].
func (s Store) ListProjections(ctx context.Context, cluster string) ([]store.ProjectionState, error) {
	return get(ctx, s, Read, func(ctx context.Context, db store.Store) ([]store.ProjectionState, error) {
		return db.ListProjections(ctx, cluster)
	})
}

// Offsets implements [store.Projections].
func (s Store) Offsets(ctx context.Context, id store.ProjectionID) ([]store.Offset, error) {
	return get(ctx, s, Read, func(ctx context.Context, db store.Store) ([]store.Offset, error) { return db.Offsets(ctx, id) })
}

// ReadEvents implements [store.Projections].
func (s Store) ReadEvents(ctx context.Context, r store.Ring, after []store.Offset, limit int) ([][]store.ShardEvent, error) {
	return get(ctx, s, Read, func(ctx context.Context, db store.Store) ([][]store.ShardEvent, error) {
		return db.ReadEvents(ctx, r, after, limit)
	})
}

// ReleaseEvents implements [store.Projections].
func (s Store) ReleaseEvents(ctx context.Context, r store.Ring, limit int) (int, error) {
	return get(ctx, s, Write, func(ctx context.Context, db store.Store) (int, error) { return db.ReleaseEvents(ctx, r, limit) })
}

// Messages implements [store.Inbox].
func (s Store) Messages(ctx context.Context, cluster string, after store.Position, limit int) ([]store.Message, error) {
	return get(ctx, s, Read, func(ctx context.Context, db store.Store) ([]store.Message, error) {
		return db.Messages(ctx, cluster, after, limit)
	})
}

// Reminders implements [store.Inbox].
func (s Store) Reminders(ctx context.Context, r store.Ring, entity, from string, limit int) ([]store.Message, error) {
	return get(ctx, s, Read, func(ctx context.Context, db store.Store) ([]store.Message, error) {
		return db.Reminders(ctx, r, entity, from, limit)
	})
}

// PostponeReminder implements [store.Inbox].
func (s Store) PostponeReminder(ctx context.Context, cluster string, m store.Message, due int64) error {
	return do(ctx, s, Write, func(ctx context.Context, db store.Store) error { return db.PostponeReminder(ctx, cluster, m, due) })
}

// DeleteReminder implements [store.Inbox].
func (s Store) DeleteReminder(ctx context.Context, r store.Ring, entity, name string) (bool, error) {
	return get(ctx, s, Write, func(ctx context.Context, db store.Store) (bool, error) {
		return db.DeleteReminder(ctx, r, entity, name)
	})
}
