package faulty

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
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
func (s Store) Acquire(ctx context.Context, name, owner string, ttl time.Duration) (store.LeaseState, error) {
	return get(ctx, s, Write, func(ctx context.Context, db store.Store) (store.LeaseState, error) {
		return db.Acquire(ctx, name, owner, ttl)
	})
}

// Renew implements [store.Leases].
func (s Store) Renew(ctx context.Context, name, owner string, token store.Token, ttl time.Duration) (store.LeaseState, error) {
	return get(ctx, s, Write, func(ctx context.Context, db store.Store) (store.LeaseState, error) {
		return db.Renew(ctx, name, owner, token, ttl)
	})
}

// Release implements [store.Leases].
func (s Store) Release(ctx context.Context, name, owner string, token store.Token) error {
	return do(ctx, s, Write, func(ctx context.Context, db store.Store) error { return db.Release(ctx, name, owner, token) })
}

// Holder implements [store.Leases].
func (s Store) Holder(ctx context.Context, name string) (store.LeaseState, error) {
	return get(ctx, s, Read, func(ctx context.Context, db store.Store) (store.LeaseState, error) { return db.Holder(ctx, name) })
}

// Bootstrap implements [driver.Bootstrapper].
func (s Store) Bootstrap(ctx context.Context, cluster, proposal string, ttl time.Duration) (string, error) {
	return get(ctx, s, Write, func(ctx context.Context, db store.Store) (string, error) {
		return db.Bootstrap(ctx, cluster, proposal, ttl)
	})
}

// Register implements [driver.Runners].
func (s Store) Register(ctx context.Context, r driver.Runner, ttl time.Duration) (driver.Generation, error) {
	return get(ctx, s, Write, func(ctx context.Context, db store.Store) (driver.Generation, error) { return db.Register(ctx, r, ttl) })
}

// Refresh implements [driver.Runners].
func (s Store) Refresh(ctx context.Context, r driver.Runner, g driver.Generation, ttl time.Duration) error {
	return do(ctx, s, Write, func(ctx context.Context, db store.Store) error { return db.Refresh(ctx, r, g, ttl) })
}

// Remove implements [driver.Runners].
func (s Store) Remove(ctx context.Context, r driver.Runner, g driver.Generation) error {
	return do(ctx, s, Write, func(ctx context.Context, db store.Store) error { return db.Remove(ctx, r, g) })
}

// Live implements [driver.Runners].
func (s Store) Live(ctx context.Context, cluster string) ([]driver.LiveRunner, error) {
	return get(ctx, s, Read, func(ctx context.Context, db store.Store) ([]driver.LiveRunner, error) { return db.Live(ctx, cluster) })
}

// Lapsed implements [driver.Runners].
func (s Store) Lapsed(ctx context.Context, cluster string) ([]driver.Runner, error) {
	return get(ctx, s, Read, func(ctx context.Context, db store.Store) ([]driver.Runner, error) { return db.Lapsed(ctx, cluster) })
}

// Claim implements [driver.State].
func (s Store) Claim(ctx context.Context, t driver.Ownership) error {
	return do(ctx, s, Write, func(ctx context.Context, db store.Store) error { return db.Claim(ctx, t) })
}

// Get implements [driver.State].
func (s Store) Get(ctx context.Context, shard driver.Shard, key string) (driver.Entry, error) {
	return get(ctx, s, Read, func(ctx context.Context, db store.Store) (driver.Entry, error) { return db.Get(ctx, shard, key) })
}

// Put implements [driver.State].
func (s Store) Put(ctx context.Context, t driver.Ownership, key string, at store.Revision, value []byte) (store.Revision, error) {
	value = slices.Clone(value)
	return get(ctx, s, Write, func(ctx context.Context, db store.Store) (store.Revision, error) {
		return db.Put(ctx, t, key, at, value)
	})
}

// Delete implements [driver.State].
func (s Store) Delete(ctx context.Context, t driver.Ownership, key string, at store.Revision) (store.Revision, error) {
	return get(ctx, s, Write, func(ctx context.Context, db store.Store) (store.Revision, error) { return db.Delete(ctx, t, key, at) })
}

// List implements [driver.State].
func (s Store) List(ctx context.Context, shard driver.Shard, after string, limit int) ([]driver.Entry, error) {
	return get(ctx, s, Read, func(ctx context.Context, db store.Store) ([]driver.Entry, error) {
		return db.List(ctx, shard, after, limit)
	})
}

// AcquireRingLease implements [driver.Locks].
func (s Store) AcquireRingLease(ctx context.Context, r driver.TypeID, seat driver.RingLease, ttl time.Duration) (store.Token, error) {
	return get(ctx, s, Write, func(ctx context.Context, db store.Store) (store.Token, error) {
		return db.AcquireRingLease(ctx, r, seat, ttl)
	})
}

// RenewRingLease implements [driver.Locks].
func (s Store) RenewRingLease(ctx context.Context, r driver.TypeID, seat driver.RingLease, token store.Token, ttl time.Duration) error {
	return do(ctx, s, Write, func(ctx context.Context, db store.Store) error { return db.RenewRingLease(ctx, r, seat, token, ttl) })
}

// ReleaseRingLease implements [driver.Locks].
func (s Store) ReleaseRingLease(ctx context.Context, r driver.TypeID, runner string, token store.Token) error {
	return do(ctx, s, Write, func(ctx context.Context, db store.Store) error { return db.ReleaseRingLease(ctx, r, runner, token) })
}

// LockShards implements [driver.Locks].
func (s Store) LockShards(ctx context.Context, r driver.TypeID, runner string, token store.Token, shards []string) ([]driver.Lock, error) {
	shards = slices.Clone(shards)
	return get(ctx, s, Write, func(ctx context.Context, db store.Store) ([]driver.Lock, error) {
		return db.LockShards(ctx, r, runner, token, shards)
	})
}

// UnlockShards implements [driver.Locks].
func (s Store) UnlockShards(ctx context.Context, r driver.TypeID, runner string, token store.Token, locks []driver.Lock) error {
	locks = slices.Clone(locks)
	return do(ctx, s, Write, func(ctx context.Context, db store.Store) error { return db.UnlockShards(ctx, r, runner, token, locks) })
}

// Table implements [driver.Locks].
func (s Store) Table(ctx context.Context, r driver.TypeID) ([]driver.LiveRingLease, []driver.Lock, error) {
	p, err := get(ctx, s, Read, func(ctx context.Context, db store.Store) (pair[[]driver.LiveRingLease, []driver.Lock], error) {
		return pairOf(db.Table(ctx, r))
	})
	return p.first, p.second, err
}

// RaiseTerm implements [driver.Locks].
func (s Store) RaiseTerm(ctx context.Context, r driver.TypeID, atLeast uint64) (uint64, error) {
	return get(ctx, s, Write, func(ctx context.Context, db store.Store) (uint64, error) { return db.RaiseTerm(ctx, r, atLeast) })
}

// SampleKeys implements [driver.State].
func (s Store) SampleKeys(ctx context.Context, r driver.TypeID, after string) ([]driver.ShardKey, error) {
	return get(ctx, s, Read, func(ctx context.Context, db store.Store) ([]driver.ShardKey, error) {
		return db.SampleKeys(ctx, r, after)
	})
}

// Enqueue implements [driver.Inbox].
func (s Store) Enqueue(ctx context.Context, b driver.MessageBatch) error {
	b.Messages = slices.Clone(b.Messages)
	return do(ctx, s, Commit, func(ctx context.Context, db store.Store) error { return db.Enqueue(ctx, b) })
}

// Receive implements [driver.Inbox].
func (s Store) Receive(ctx context.Context, r driver.TypeID, entities []string, now int64) ([]driver.MessagePage, error) {
	return get(ctx, s, Read, func(ctx context.Context, db store.Store) ([]driver.MessagePage, error) {
		return db.Receive(ctx, r, entities, now)
	})
}

// Pending implements [driver.Inbox].
func (s Store) Pending(ctx context.Context, cluster string, after driver.Position, until int64, limit int) ([]driver.Message, error) {
	return get(ctx, s, Read, func(ctx context.Context, db store.Store) ([]driver.Message, error) {
		return db.Pending(ctx, cluster, after, until, limit)
	})
}

// RecordFailure implements [driver.Inbox].
func (s Store) RecordFailure(ctx context.Context, cluster string, m driver.Message, dead bool, next int64) error {
	return do(ctx, s, Write, func(ctx context.Context, db store.Store) error { return db.RecordFailure(ctx, cluster, m, dead, next) })
}

// DeadLetters implements [driver.Inbox].
func (s Store) DeadLetters(ctx context.Context, cluster string, after int64, limit int) ([]driver.Message, error) {
	return get(ctx, s, Read, func(ctx context.Context, db store.Store) ([]driver.Message, error) {
		return db.DeadLetters(ctx, cluster, after, limit)
	})
}

// CountDeadLetters implements [driver.Inbox].
func (s Store) CountDeadLetters(ctx context.Context, cluster string) (map[string]int, error) {
	return get(ctx, s, Read, func(ctx context.Context, db store.Store) (map[string]int, error) {
		return db.CountDeadLetters(ctx, cluster)
	})
}

// RemoveDeadLetter implements [driver.Inbox].
func (s Store) RemoveDeadLetter(ctx context.Context, cluster string, id int64, retry bool, now int64) (bool, error) {
	return get(ctx, s, Write, func(ctx context.Context, db store.Store) (bool, error) {
		return db.RemoveDeadLetter(ctx, cluster, id, retry, now)
	})
}

// EraseDeadLetters implements [driver.Inbox].
func (s Store) EraseDeadLetters(ctx context.Context, r driver.TypeID, entity string) error {
	return do(ctx, s, Write, func(ctx context.Context, db store.Store) error { return db.EraseDeadLetters(ctx, r, entity) })
}

// RetryReminder implements [driver.Inbox].
func (s Store) RetryReminder(ctx context.Context, cluster string, letter int64, m driver.Message, due int64) (found bool, err error) {
	return get(ctx, s, Write, func(ctx context.Context, db store.Store) (bool, error) {
		return db.RetryReminder(ctx, cluster, letter, m, due)
	})
}

// IndexRows implements [driver.Indexer].
func (s Store) IndexRows(ctx context.Context, r driver.TypeID, q driver.IndexRange) ([]driver.IndexRow, error) {
	return get(ctx, s, Read, func(ctx context.Context, db store.Store) ([]driver.IndexRow, error) { return db.IndexRows(ctx, r, q) })
}

// KeyOwners implements [driver.Indexer].
func (s Store) KeyOwners(ctx context.Context, r driver.TypeID, keys []driver.UniqueKey) ([]string, error) {
	return get(ctx, s, Read, func(ctx context.Context, db store.Store) ([]string, error) { return db.KeyOwners(ctx, r, keys) })
}

// DropIndex implements [driver.Indexer].
func (s Store) DropIndex(ctx context.Context, r driver.TypeID, index string, limit int) (done bool, err error) {
	return get(ctx, s, Write, func(ctx context.Context, db store.Store) (bool, error) { return db.DropIndex(ctx, r, index, limit) })
}

// EntriesOf implements [driver.Indexer].
func (s Store) EntriesOf(ctx context.Context, r driver.TypeID, entities []string) ([][]driver.IndexEntries, error) {
	return get(ctx, s, Read, func(ctx context.Context, db store.Store) ([][]driver.IndexEntries, error) {
		return db.EntriesOf(ctx, r, entities)
	})
}

// Commit implements [driver.Journal].
func (s Store) Commit(ctx context.Context, b driver.Batch) error {
	return do(ctx, s, Commit, func(ctx context.Context, db store.Store) error { return db.Commit(ctx, b) })
}

// Abandon implements [driver.Journal].
func (s Store) Abandon(ctx context.Context, b driver.Batch) (applied bool, err error) {
	b.Writes = slices.Clone(b.Writes)
	return get(ctx, s, Write, func(ctx context.Context, db store.Store) (bool, error) { return db.Abandon(ctx, b) })
}

// Load implements [driver.Journal].
func (s Store) Load(ctx context.Context, r driver.TypeID, queries []driver.Query) ([]driver.History, error) {
	return get(ctx, s, Read, func(ctx context.Context, db store.Store) ([]driver.History, error) { return db.Load(ctx, r, queries) })
}

// Capabilities returns those of the other store, under any fault.
func (s Store) Capabilities() driver.Capabilities { return s.db.Capabilities() }

// Results implements [driver.Journal].
func (s Store) Results(ctx context.Context, r driver.TypeID, commands []driver.ResultQuery) ([]driver.Result, error) {
	return get(ctx, s, Read, func(ctx context.Context, db store.Store) ([]driver.Result, error) {
		return db.Results(ctx, r, commands)
	})
}

// ResultKeys implements [driver.Journal].
func (s Store) ResultKeys(ctx context.Context, r driver.TypeID, entity, after string, limit int) ([]string, error) {
	return get(ctx, s, Read, func(ctx context.Context, db store.Store) ([]string, error) {
		return db.ResultKeys(ctx, r, entity, after, limit)
	})
}

// ExpireResults implements [driver.Journal].
func (s Store) ExpireResults(ctx context.Context, limit int) (int, error) {
	return get(ctx, s, Write, func(ctx context.Context, db store.Store) (int, error) { return db.ExpireResults(ctx, limit) })
}

// ShardEvents implements [driver.Journal].
func (s Store) ShardEvents(ctx context.Context, shard driver.Shard, after int64, limit int) ([]driver.ShardEvent, error) {
	return get(ctx, s, Read, func(ctx context.Context, db store.Store) ([]driver.ShardEvent, error) {
		return db.ShardEvents(ctx, shard, after, limit)
	})
}

// CommitAll implements [driver.Journal].
func (s Store) CommitAll(ctx context.Context, b driver.Batch) error {
	return do(ctx, s, Transaction, func(ctx context.Context, db store.Store) error { return db.CommitAll(ctx, b) })
}

// Isolates implements [driver.Isolator].
func (s Store) Isolates() bool {
	db, ok := s.db.(driver.Isolator)
	return ok && db.Isolates()
}

// Arbitrates implements [driver.Arbiter].
func (s Store) Arbitrates() bool {
	db, ok := s.db.(driver.Arbiter)
	return ok && db.Arbitrates()
}

// ChecksInboxes implements [driver.InboxChecker].
func (s Store) ChecksInboxes() bool {
	db, ok := s.db.(driver.InboxChecker)
	return ok && db.ChecksInboxes()
}

// Entities implements [driver.Journal].
func (s Store) Entities(ctx context.Context, r driver.TypeID, after string, limit int) ([]driver.Listed, error) {
	return get(ctx, s, Read, func(ctx context.Context, db store.Store) ([]driver.Listed, error) {
		return db.Entities(ctx, r, after, limit)
	})
}

// Purge implements [driver.Journal].
func (s Store) Purge(ctx context.Context, r driver.TypeID, after string, limit int, now time.Time) (next string, purged int, err error) {
	p, err := get(ctx, s, Read, func(ctx context.Context, db store.Store) (pair[string, int], error) {
		return pairOf(db.Purge(ctx, r, after, limit, now))
	})
	return p.first, p.second, err
}

// RegisterProjection implements [driver.Projections].
func (s Store) RegisterProjection(ctx context.Context, p driver.Projection) error {
	return do(ctx, s, Write, func(ctx context.Context, db store.Store) error { return db.RegisterProjection(ctx, p) })
}

// SetProjectionMode implements [driver.Projections].
func (s Store) SetProjectionMode(ctx context.Context, id driver.ProjectionID, mode driver.ProjectionMode) error {
	return do(ctx, s, Write, func(ctx context.Context, db store.Store) error { return db.SetProjectionMode(ctx, id, mode) })
}

// RewindProjection implements [driver.Projections].
func (s Store) RewindProjection(ctx context.Context, id driver.ProjectionID) error {
	return do(ctx, s, Write, func(ctx context.Context, db store.Store) error { return db.RewindProjection(ctx, id) })
}

// SaveOffsets implements [driver.Projections].
func (s Store) SaveOffsets(ctx context.Context, c driver.Checkpoint) error {
	c.Offsets = slices.Clone(c.Offsets)
	return do(ctx, s, Write, func(ctx context.Context, db store.Store) error { return db.SaveOffsets(ctx, c) })
}

// ListProjections implements [driver.Projections].
func (s Store) ListProjections(ctx context.Context, cluster string) ([]driver.ProjectionState, error) {
	return get(ctx, s, Read, func(ctx context.Context, db store.Store) ([]driver.ProjectionState, error) {
		return db.ListProjections(ctx, cluster)
	})
}

// Offsets implements [driver.Projections].
func (s Store) Offsets(ctx context.Context, id driver.ProjectionID) ([]driver.Offset, error) {
	return get(ctx, s, Read, func(ctx context.Context, db store.Store) ([]driver.Offset, error) { return db.Offsets(ctx, id) })
}

// ReadEvents implements [driver.Projections].
func (s Store) ReadEvents(ctx context.Context, r driver.TypeID, after []driver.Offset, limit int) ([][]driver.ShardEvent, error) {
	return get(ctx, s, Read, func(ctx context.Context, db store.Store) ([][]driver.ShardEvent, error) {
		return db.ReadEvents(ctx, r, after, limit)
	})
}

// ReleaseEvents implements [driver.Projections].
func (s Store) ReleaseEvents(ctx context.Context, r driver.TypeID, limit int) (int, error) {
	return get(ctx, s, Write, func(ctx context.Context, db store.Store) (int, error) { return db.ReleaseEvents(ctx, r, limit) })
}

// Messages implements [driver.Inbox].
func (s Store) Messages(ctx context.Context, cluster string, after driver.Position, limit int) ([]driver.Message, error) {
	return get(ctx, s, Read, func(ctx context.Context, db store.Store) ([]driver.Message, error) {
		return db.Messages(ctx, cluster, after, limit)
	})
}

// Reminders implements [driver.Inbox].
func (s Store) Reminders(ctx context.Context, r driver.TypeID, entity, from string, limit int) ([]driver.Message, error) {
	return get(ctx, s, Read, func(ctx context.Context, db store.Store) ([]driver.Message, error) {
		return db.Reminders(ctx, r, entity, from, limit)
	})
}

// PostponeReminder implements [driver.Inbox].
func (s Store) PostponeReminder(ctx context.Context, cluster string, m driver.Message, due int64) error {
	return do(ctx, s, Write, func(ctx context.Context, db store.Store) error { return db.PostponeReminder(ctx, cluster, m, due) })
}

// DeleteReminder implements [driver.Inbox].
func (s Store) DeleteReminder(ctx context.Context, r driver.TypeID, entity, name string) (bool, error) {
	return get(ctx, s, Write, func(ctx context.Context, db store.Store) (bool, error) {
		return db.DeleteReminder(ctx, r, entity, name)
	})
}
