package faulty

import (
	"context"
	"slices"
	"time"

	"github.com/troupe-go/troupe/store"
)

// calls is the store of a connection.
type calls struct{ *Conn }

func (l calls) Commit(ctx context.Context, b store.Batch) error {
	return l.send(ctx, Commit, b, l.db.Commit)
}

func (l calls) CommitAll(ctx context.Context, b store.Batch) error {
	return l.send(ctx, Transaction, b, l.db.CommitAll)
}

func (calls) Isolates() bool { return true }

func (calls) Arbitrates() bool { return true }

func (l calls) Abandon(ctx context.Context, b store.Batch) (bool, error) {
	b.Writes = slices.Clone(b.Writes)
	return get(ctx, l.nextFault(Write), func(ctx context.Context) (bool, error) { return l.db.Abandon(ctx, b) })
}

func (l calls) Enqueue(ctx context.Context, b store.MessageBatch) error {
	b.Messages = slices.Clone(b.Messages)
	return do(ctx, l.nextFault(Commit), func(ctx context.Context) error { return l.db.Enqueue(ctx, b) })
}

func (l calls) Get(ctx context.Context, s store.Shard, key string) (store.Entry, error) {
	return get(ctx, l.nextFault(Read), func(ctx context.Context) (store.Entry, error) { return l.db.Get(ctx, s, key) })
}

func (l calls) Purge(ctx context.Context, r store.Ring, after string, limit int, now time.Time) (string, int, error) {
	var purged int
	next, err := get(ctx, l.nextFault(Read), func(ctx context.Context) (next string, err error) {
		next, purged, err = l.db.Purge(ctx, r, after, limit, now)
		return next, err
	})
	return next, purged, err
}

func (l calls) Table(ctx context.Context, r store.Ring) ([]store.TakenSeat, []store.Lock, error) {
	var locks []store.Lock
	seats, err := get(ctx, l.nextFault(Read), func(ctx context.Context) (seats []store.TakenSeat, err error) {
		seats, locks, err = l.db.Table(ctx, r)
		return seats, err
	})
	if err != nil {
		return nil, nil, err
	}
	return seats, locks, nil
}

func (calls) Close() error { return nil }

func (l calls) Acquire(ctx context.Context, name, owner string, ttl time.Duration) (store.Holding, error) {
	return get(ctx, l.nextFault(Write), func(ctx context.Context) (store.Holding, error) { return l.db.Acquire(ctx, name, owner, ttl) })
}

func (l calls) Renew(ctx context.Context, name, owner string, token store.Token, ttl time.Duration) (store.Holding, error) {
	return get(ctx, l.nextFault(Write), func(ctx context.Context) (store.Holding, error) { return l.db.Renew(ctx, name, owner, token, ttl) })
}

func (l calls) Release(ctx context.Context, name, owner string, token store.Token) error {
	return do(ctx, l.nextFault(Write), func(ctx context.Context) error { return l.db.Release(ctx, name, owner, token) })
}

func (l calls) Holder(ctx context.Context, name string) (store.Holding, error) {
	return get(ctx, l.nextFault(Read), func(ctx context.Context) (store.Holding, error) { return l.db.Holder(ctx, name) })
}

func (l calls) Found(ctx context.Context, cluster, proposal string, ttl time.Duration) (string, error) {
	return get(ctx, l.nextFault(Write), func(ctx context.Context) (string, error) { return l.db.Found(ctx, cluster, proposal, ttl) })
}

func (l calls) Register(ctx context.Context, r store.Runner, ttl time.Duration) (store.Generation, error) {
	return get(ctx, l.nextFault(Write), func(ctx context.Context) (store.Generation, error) { return l.db.Register(ctx, r, ttl) })
}

func (l calls) Refresh(ctx context.Context, r store.Runner, g store.Generation, ttl time.Duration) error {
	return do(ctx, l.nextFault(Write), func(ctx context.Context) error { return l.db.Refresh(ctx, r, g, ttl) })
}

func (l calls) Remove(ctx context.Context, r store.Runner, g store.Generation) error {
	return do(ctx, l.nextFault(Write), func(ctx context.Context) error { return l.db.Remove(ctx, r, g) })
}

func (l calls) Live(ctx context.Context, cluster string) ([]store.LiveRunner, error) {
	return get(ctx, l.nextFault(Read), func(ctx context.Context) ([]store.LiveRunner, error) { return l.db.Live(ctx, cluster) })
}

func (l calls) Lapsed(ctx context.Context, cluster string) ([]store.Runner, error) {
	return get(ctx, l.nextFault(Read), func(ctx context.Context) ([]store.Runner, error) { return l.db.Lapsed(ctx, cluster) })
}

func (l calls) Receive(ctx context.Context, r store.Ring, entities []string, now int64) ([]store.MessagePage, error) {
	return get(ctx, l.nextFault(Read), func(ctx context.Context) ([]store.MessagePage, error) { return l.db.Receive(ctx, r, entities, now) })
}

func (l calls) Pending(ctx context.Context, cluster string, after store.Position, until int64, limit int) ([]store.Message, error) {
	return get(ctx, l.nextFault(Read), func(ctx context.Context) ([]store.Message, error) {
		return l.db.Pending(ctx, cluster, after, until, limit)
	})
}

func (l calls) RecordFailure(ctx context.Context, cluster string, failed store.Message, dead bool, next int64) error {
	return do(ctx, l.nextFault(Write), func(ctx context.Context) error { return l.db.RecordFailure(ctx, cluster, failed, dead, next) })
}

func (l calls) DeadLetters(ctx context.Context, cluster string, after int64, limit int) ([]store.Message, error) {
	return get(ctx, l.nextFault(Read), func(ctx context.Context) ([]store.Message, error) {
		return l.db.DeadLetters(ctx, cluster, after, limit)
	})
}

func (l calls) CountDeadLetters(ctx context.Context, cluster string) (map[string]int, error) {
	return get(ctx, l.nextFault(Read), func(ctx context.Context) (map[string]int, error) { return l.db.CountDeadLetters(ctx, cluster) })
}

func (l calls) RemoveDeadLetter(ctx context.Context, cluster string, id int64, retry bool, now int64) (bool, error) {
	return get(ctx, l.nextFault(Write), func(ctx context.Context) (bool, error) { return l.db.RemoveDeadLetter(ctx, cluster, id, retry, now) })
}

func (l calls) EraseDeadLetters(ctx context.Context, r store.Ring, entity string) error {
	return do(ctx, l.nextFault(Write), func(ctx context.Context) error { return l.db.EraseDeadLetters(ctx, r, entity) })
}

func (l calls) IndexRows(ctx context.Context, r store.Ring, q store.IndexRange) ([]store.IndexRow, error) {
	return get(ctx, l.nextFault(Read), func(ctx context.Context) ([]store.IndexRow, error) { return l.db.IndexRows(ctx, r, q) })
}

func (l calls) KeyOwners(ctx context.Context, r store.Ring, keys []store.UniqueKey) ([]string, error) {
	return get(ctx, l.nextFault(Read), func(ctx context.Context) ([]string, error) { return l.db.KeyOwners(ctx, r, keys) })
}

func (l calls) DropIndex(ctx context.Context, r store.Ring, index string, limit int) (bool, error) {
	return get(ctx, l.nextFault(Write), func(ctx context.Context) (bool, error) { return l.db.DropIndex(ctx, r, index, limit) })
}

func (l calls) LastBatch(ctx context.Context, writer string) (int64, error) {
	return get(ctx, l.nextFault(Read), func(ctx context.Context) (int64, error) { return l.db.LastBatch(ctx, writer) })
}

func (l calls) Load(ctx context.Context, r store.Ring, queries []store.Query) ([]store.History, error) {
	return get(ctx, l.nextFault(Read), func(ctx context.Context) ([]store.History, error) { return l.db.Load(ctx, r, queries) })
}

func (l calls) Results(ctx context.Context, r store.Ring, commands []store.CommandID) ([]store.Result, error) {
	return get(ctx, l.nextFault(Read), func(ctx context.Context) ([]store.Result, error) { return l.db.Results(ctx, r, commands) })
}

func (l calls) ResultKeys(ctx context.Context, r store.Ring, entity, after string, limit int) ([]string, error) {
	return get(ctx, l.nextFault(Read), func(ctx context.Context) ([]string, error) { return l.db.ResultKeys(ctx, r, entity, after, limit) })
}

func (l calls) ExpireResults(ctx context.Context, limit int) (int, error) {
	return get(ctx, l.nextFault(Write), func(ctx context.Context) (int, error) { return l.db.ExpireResults(ctx, limit) })
}

func (l calls) ShardEvents(ctx context.Context, s store.Shard, after int64, limit int) ([]store.ShardEvent, error) {
	return get(ctx, l.nextFault(Read), func(ctx context.Context) ([]store.ShardEvent, error) { return l.db.ShardEvents(ctx, s, after, limit) })
}

func (l calls) Entities(ctx context.Context, r store.Ring, after string, limit int) ([]store.Listed, error) {
	return get(ctx, l.nextFault(Read), func(ctx context.Context) ([]store.Listed, error) { return l.db.Entities(ctx, r, after, limit) })
}

func (l calls) Sit(ctx context.Context, r store.Ring, s store.Seat, ttl time.Duration) (store.Token, error) {
	return get(ctx, l.nextFault(Write), func(ctx context.Context) (store.Token, error) { return l.db.Sit(ctx, r, s, ttl) })
}

func (l calls) Keep(ctx context.Context, r store.Ring, s store.Seat, token store.Token, ttl time.Duration) error {
	return do(ctx, l.nextFault(Write), func(ctx context.Context) error { return l.db.Keep(ctx, r, s, token, ttl) })
}

func (l calls) Rise(ctx context.Context, r store.Ring, runner string, token store.Token) error {
	return do(ctx, l.nextFault(Write), func(ctx context.Context) error { return l.db.Rise(ctx, r, runner, token) })
}

func (l calls) Take(ctx context.Context, r store.Ring, runner string, token store.Token, shards []string) ([]store.Lock, error) {
	shards = slices.Clone(shards)
	return get(ctx, l.nextFault(Write), func(ctx context.Context) ([]store.Lock, error) { return l.db.Take(ctx, r, runner, token, shards) })
}

func (l calls) Give(ctx context.Context, r store.Ring, runner string, token store.Token, locks []store.Lock) error {
	locks = slices.Clone(locks)
	return do(ctx, l.nextFault(Write), func(ctx context.Context) error { return l.db.Give(ctx, r, runner, token, locks) })
}

func (l calls) RaiseTerm(ctx context.Context, r store.Ring, atLeast uint64) (uint64, error) {
	return get(ctx, l.nextFault(Write), func(ctx context.Context) (uint64, error) { return l.db.RaiseTerm(ctx, r, atLeast) })
}

func (l calls) RegisterProjection(ctx context.Context, p store.Projection) error {
	return do(ctx, l.nextFault(Write), func(ctx context.Context) error { return l.db.RegisterProjection(ctx, p) })
}

func (l calls) SetProjectionMode(ctx context.Context, id store.ProjectionID, mode store.ProjectionMode) error {
	return do(ctx, l.nextFault(Write), func(ctx context.Context) error { return l.db.SetProjectionMode(ctx, id, mode) })
}

func (l calls) RewindProjection(ctx context.Context, id store.ProjectionID) error {
	return do(ctx, l.nextFault(Write), func(ctx context.Context) error { return l.db.RewindProjection(ctx, id) })
}

func (l calls) SaveOffsets(ctx context.Context, c store.Checkpoint) error {
	c.Offsets = slices.Clone(c.Offsets)
	return do(ctx, l.nextFault(Write), func(ctx context.Context) error { return l.db.SaveOffsets(ctx, c) })
}

func (l calls) Offsets(ctx context.Context, id store.ProjectionID) ([]store.Offset, error) {
	return get(ctx, l.nextFault(Read), func(ctx context.Context) ([]store.Offset, error) { return l.db.Offsets(ctx, id) })
}

func (l calls) ListProjections(ctx context.Context, cluster string) ([]store.ProjectionState, error) {
	return get(ctx, l.nextFault(Read), func(ctx context.Context) ([]store.ProjectionState, error) { return l.db.ListProjections(ctx, cluster) })
}

func (l calls) ReadEvents(ctx context.Context, r store.Ring, after []store.Offset, limit int) ([][]store.ShardEvent, error) {
	return get(ctx, l.nextFault(Read), func(ctx context.Context) ([][]store.ShardEvent, error) { return l.db.ReadEvents(ctx, r, after, limit) })
}

func (l calls) EventTimes(ctx context.Context, r store.Ring, at []store.Offset) ([]store.EventTime, error) {
	return get(ctx, l.nextFault(Read), func(ctx context.Context) ([]store.EventTime, error) { return l.db.EventTimes(ctx, r, at) })
}

func (l calls) ReleaseEvents(ctx context.Context, r store.Ring, limit int) (int, error) {
	return get(ctx, l.nextFault(Write), func(ctx context.Context) (int, error) { return l.db.ReleaseEvents(ctx, r, limit) })
}

func (l calls) Messages(ctx context.Context, cluster string, after store.Position, limit int) ([]store.Message, error) {
	return get(ctx, l.nextFault(Read), func(ctx context.Context) ([]store.Message, error) { return l.db.Messages(ctx, cluster, after, limit) })
}

func (l calls) Reminders(ctx context.Context, r store.Ring, entity, from string, limit int) ([]store.Message, error) {
	return get(ctx, l.nextFault(Read), func(ctx context.Context) ([]store.Message, error) { return l.db.Reminders(ctx, r, entity, from, limit) })
}

func (l calls) PostponeReminder(ctx context.Context, cluster string, failed store.Message, due int64) error {
	return do(ctx, l.nextFault(Write), func(ctx context.Context) error { return l.db.PostponeReminder(ctx, cluster, failed, due) })
}

func (l calls) DeleteReminder(ctx context.Context, r store.Ring, entity, name string) (bool, error) {
	return get(ctx, l.nextFault(Write), func(ctx context.Context) (bool, error) { return l.db.DeleteReminder(ctx, r, entity, name) })
}

func (l calls) Claim(ctx context.Context, t store.Tenure) error {
	return do(ctx, l.nextFault(Write), func(ctx context.Context) error { return l.db.Claim(ctx, t) })
}

func (l calls) Put(ctx context.Context, t store.Tenure, key string, at store.Revision, value []byte) (store.Revision, error) {
	value = slices.Clone(value)
	return get(ctx, l.nextFault(Write), func(ctx context.Context) (store.Revision, error) { return l.db.Put(ctx, t, key, at, value) })
}

func (l calls) Delete(ctx context.Context, t store.Tenure, key string, at store.Revision) (store.Revision, error) {
	return get(ctx, l.nextFault(Write), func(ctx context.Context) (store.Revision, error) { return l.db.Delete(ctx, t, key, at) })
}

func (l calls) List(ctx context.Context, s store.Shard, after string, limit int) ([]store.Entry, error) {
	return get(ctx, l.nextFault(Read), func(ctx context.Context) ([]store.Entry, error) { return l.db.List(ctx, s, after, limit) })
}

func (l calls) SampleKeys(ctx context.Context, r store.Ring, after string) ([]store.ShardKey, error) {
	return get(ctx, l.nextFault(Read), func(ctx context.Context) ([]store.ShardKey, error) { return l.db.SampleKeys(ctx, r, after) })
}

func (l calls) EntriesOf(ctx context.Context, r store.Ring, entities []string) ([][]store.IndexEntries, error) {
	return get(ctx, l.nextFault(Read), func(ctx context.Context) ([][]store.IndexEntries, error) { return l.db.EntriesOf(ctx, r, entities) })
}

func (l calls) RetryReminder(ctx context.Context, cluster string, id int64, reminder store.Message, due int64) (bool, error) {
	return get(ctx, l.nextFault(Write), func(ctx context.Context) (bool, error) { return l.db.RetryReminder(ctx, cluster, id, reminder, due) })
}

// Exchange springs no trap, since a trap is meant for the few writes that hold data.
func (l calls) Exchange(ctx context.Context, mailbox, cursor string, out map[string][]byte) ([][]byte, string, error) {
	type answer struct {
		in   [][]byte
		next string
	}
	a, err := get(ctx, l.nextFault(exchange), func(ctx context.Context) (a answer, err error) {
		a.in, a.next, err = l.db.Exchange(ctx, mailbox, cursor, out)
		return a, err
	})
	return a.in, a.next, err
}
