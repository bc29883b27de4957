package driver

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"time"

	"github.com/troupe-go/troupe/internal/basics/sorting"
	"github.com/troupe-go/troupe/internal/storage/storebase"
)

// Journal is the part of a store.Store that holds the events, snapshots and command results of durable
// entities. A [TypeID] names an entity type, and entities are addressed by store.EntityKey, independently
// of their shard.
type Journal interface {
	// Capabilities returns the optional behaviors that the store has. A node calls it once, when it starts.
	// It does no I/O, and its result never changes.
	Capabilities() Capabilities

	// Commit applies all writes of a batch or none. If it refuses some, the error is [Refusals]
	// and the others can be sent in a new batch. After store.ErrUnknown, repeat the same batch: if it
	// was applied, Commit returns nil and changes nothing, even if the shards have new owners.
	//
	// A store without transactions across entities may apply the others despite a refusal. It then
	// accepts them again from the same writer without effect.
	//
	// A [Witness] returns store.ErrRewound if it has lost the writer's previous batch.
	Commit(ctx context.Context, b Batch) error
	// Load returns one History for each query.
	Load(ctx context.Context, r TypeID, queries []Query) ([]History, error)
	// Results returns one Result for each query, which is the zero Result if nothing is stored.
	Results(ctx context.Context, r TypeID, queries []ResultQuery) ([]Result, error)
	// ResultKeys returns up to limit keys, greater than after, of an entity's results.
	ResultKeys(ctx context.Context, r TypeID, entity, after string, limit int) ([]string, error)
	// ExpireResults deletes up to limit results whose TTL has passed, and returns their number. It may
	// count those that it keeps for a message; see [Capabilities.KeepsKeys].
	ExpireResults(ctx context.Context, limit int) (int, error)
	// ShardEvents returns a page of the events after a position, in commit order. Positions count
	// from 1 without gaps, except for pruned events. Pages are limited as in [State.List].
	ShardEvents(ctx context.Context, s Shard, after int64, limit int) ([]ShardEvent, error)

	// Abandon ends a batch whose outcome is unknown, and reports whether it was applied. If not, its
	// writes can be sent in other batches and take effect once, so that a write that is locked, slow or
	// always rejected stops only its entity. The call uses up the writer's next number, b.Number+1, and
	// can be repeated.
	//
	// The names of those batches' writers agree with b.Writer up to the first slash. A store without
	// transactions across entities can therefore return false and recognize each repeated write.
	Abandon(ctx context.Context, b Batch) (applied bool, err error)

	// CommitAll is Commit for writes of any types and shards of one cluster, which other nodes own and write too.
	// The writes of one [Write.Transaction] take effect together or not at all. Each is checked as in Commit, even
	// if it changes nothing. A unique key may pass from one to another. After [Refusals], the transactions without
	// a refused write can be sent in a new batch.
	//
	// Each write has the result [CommitKey] of its transaction, and is refused with store.ErrAborted if that exists.
	// A batch is never repeated, and after store.ErrUnknown its writer is not used again. Instead, the owner of any of
	// the entities can Commit that result with other data. Once that call has succeeded or was refused, the
	// transaction is either applied or never will be, and Results and Load show which.
	//
	// A [Witness] counts the batch in LastBatch, and checks [Batch.Previous].
	CommitAll(ctx context.Context, b Batch) error

	// Entities returns the first limit entities whose keys sort after the given one, by bytes. It
	// includes deleted ones, so that a call's cost is bounded. It omits those whose Head is 0.
	Entities(ctx context.Context, r TypeID, after string, limit int) ([]Listed, error)
	// Purge examines up to limit entities whose keys sort after the given one. It removes each
	// deleted one whose snapshot's data is at most PurgeTime(now), by bytes, and that has no result
	// but [IDResult] and at most [MaxPurgedEvents] events. The same transaction raises the type's
	// [History.Floor] to their heads. Events are retained for projections as if they were pruned.
	// A store may leave an entity whose events have more than 16 MiB.
	//
	// next is the key to continue after, or empty at the end.
	Purge(ctx context.Context, r TypeID, after string, limit int, now time.Time) (next string, purged int, err error)
}

// A Batch is one transaction on entities of one type, with at most one write for each.
type Batch struct {
	// Writer is a unique name. A writer numbers its batches upwards from 1, and learns the outcome
	// of each before it sends the next. It is forgotten after [WriterTTL] without a commit.
	Writer string
	Number int64
	Writes []Write
	// Timeout, if positive, asks the store to give up after this time, and sooner if it waits for
	// a lock. The error is then store.ErrUnknown.
	Timeout time.Duration
	// Previous is the number of the writer's last batch that Commit has acknowledged, or 0. A
	// [Witness] refuses this batch if it has lost that one.
	Previous int64
	// Reads is empty unless the store is an [Isolator], and is set only for CommitAll.
	Reads []IndexRead
}

// WriterTTL is how long a batch can be repeated.
const WriterTTL = 30 * 24 * time.Hour

const maxSnapshot = 8 * MaxValue

// A Write is a change to one entity. Its snapshot may have 8 MiB. One above [MaxValue] comes without events, results or
// messages, and a store that cannot hold it may refuse it with store.ErrBadArgument.
type Write struct {
	Ownership Ownership // must be the shard's latest claim
	Entity    string
	After     int64     // must be the entity's highest sequence number
	Events    []Record  // in ascending order, above After
	Snapshot  *Snapshot // replaces the stored one, which must not be newer
	Prune     int64     // events up to this number are deleted; at most that of Snapshot
	Results   []Result  // one whose key exists is ignored, unless it has [Result.Renews]
	Mail      Mail
	// NewAt, if not 0, means that the writer has not loaded the entity, and numbers its changes from
	// here. Unless that is above [History.Floor], the write is refused with store.ErrConflict. It is set only
	// for a store with [Capabilities.ChecksNew], and for an entity that has no reminders while it is new.
	NewAt int64
	// Entries has at most one element for each index.
	Entries []IndexEntries
	// Transaction is a unique name. It is set only for [Journal.CommitAll].
	Transaction string
	// Promises must all be valid, or the write is refused with store.ErrAborted. It is empty unless the
	// store is an [Arbiter], and is set only for CommitAll.
	Promises []Promise `cbor:",omitempty"`
	// Revoked names promises whose shared markers must exist, or CommitAll refuses the write with
	// store.ErrAborted. Commit ignores it. It is empty unless the store is an [Arbiter].
	Revoked []string `cbor:",omitempty"`
	// EmptyInbox has CommitAll refuse the write with store.ErrAborted if the entity's inbox has an immediate
	// message that was committed before the call. It is set only for an [InboxChecker].
	EmptyInbox bool `cbor:",omitempty"`
}

// Empty reports whether w stores nothing.
func (w *Write) Empty() bool {
	return w.Snapshot == nil && len(w.Events)+len(w.Results)+len(w.Entries) == 0 && w.Mail.Empty()
}

// Head returns the entity's highest sequence number after w.
func (w *Write) Head() int64 {
	head := w.After
	if n := len(w.Events); n > 0 {
		head = w.Events[n-1].Seq
	}
	if w.Snapshot != nil {
		head = max(head, w.Snapshot.Seq)
	}
	return head
}

// A Record is an encoded event or state.
type Record struct {
	Seq      int64
	Name     string // the type and version of Data
	Data     []byte
	Checksum uint32 // computed and verified by the caller
}

// A Snapshot is an entity's state at a sequence number. A durable-state entity has no other data.
type Snapshot struct {
	Record
	Origin int64 // the sequence number of the entity's last deletion, or 0
}

// A Query selects a page of an entity's events. Pages are limited as in [State.List].
type Query struct {
	Entity   string
	After    int64
	Limit    int
	Snapshot bool // also return the snapshot, and skip the events that it covers
	// Epoch is set when an owner recovers the entity. A store that fences each entity separately
	// refuses writes of earlier owners from then on.
	Epoch Epoch
	// LongPage, if above Limit, lets the store return up to this many events instead, with up to
	// twice PageBytes of data. It is a hint for a replay whose events have been small.
	LongPage int
	// Key, if set, lets the store read the entity's result with that key too; see [History.Result].
	Key string
	// ListKeys, if positive, lets a store that reads Key also list up to this many of the entity's keys; see
	// [History.List]. It is set only for a store with [Capabilities.ListsKeys]. If only the list is wanted, Key is one
	// that no result has.
	ListKeys int
}

// A History answers a Query.
type History struct {
	Head     int64    // the highest sequence number of an event or the snapshot
	Snapshot Snapshot // zero if there is none or it was not requested
	Events   []Record
	// Floor is the highest sequence number of the type's purged entities; see [Journal.Purge]. It is set
	// only if Head is 0 and the snapshot was requested.
	Floor int64
	// Result is what [Journal.Results] would return for [Query.Key], or nil if the store has not read it.
	Result *Result
	// List answers [Query.ListKeys], or is nil if the store has not listed the keys. It counts only if Result is set.
	List *KeyList
}

// A ShardEvent is an event with its position in its shard.
type ShardEvent struct {
	Record
	Entity   string
	Position int64
	Time     time.Time
	// Previous, unless it is zero, is what [Witness.EventTimes] would return for the offset after which the event was read.
	// A Witness that checks [Checkpoint.Times] may set it in the first event of each page of [Projections.ReadEvents].
	// That spares a projection two queries.
	Previous EventTime `cbor:",omitempty" json:",omitempty"`
}

// Refusals maps the index of each refused write to its error, as returned by [Write.Admit].
type Refusals map[int]error

func (r Refusals) Error() string {
	return fmt.Sprintf("%d writes refused: %v", len(r), cmp.Or(r.Unwrap()...))
}

// Unwrap returns the errors in order of their writes.
func (r Refusals) Unwrap() (errs []error) {
	for _, i := range sorting.Keys(r) {
		errs = append(errs, r[i])
	}
	return errs
}

// Admit checks w against the stored epoch and sequence number. It returns a [StaleEpochError], an
// store.ErrConflict, or store.ErrBadArgument for an ownership that was never claimed. If the store is behind
// the writer, the error is also store.ErrRewound.
func (w *Write) Admit(claimed Epoch, head int64) error {
	switch t := w.Ownership; {
	case t.Epoch.Compare(claimed) < 0:
		return &StaleEpochError{Shard: t.Shard, Epoch: t.Epoch, Highest: claimed}
	case t.Epoch != claimed:
		return rewound{fmt.Errorf("%w: epoch %v of shard %v was not claimed", storebase.ErrBadArgument, t.Epoch, t.Shard)}
	case w.After != head:
		err := fmt.Errorf("%w: %s %.80q is at sequence number %d, not %d, under epoch %v",
			storebase.ErrConflict, t.Shard.Type, w.Entity, head, w.After, claimed)
		if w.After > head {
			return rewound{err}
		}
		return err
	}
	return nil
}

// TypeID returns the entity type of a batch that has passed Check.
func (b Batch) TypeID() TypeID { return typeOf(b.Writes[0].Ownership.Shard) }

func typeOf(s Shard) TypeID { return TypeID{Cluster: s.Cluster, Type: s.Type} }

// Check validates a batch. Drivers call it first.
func (b Batch) Check() error {
	return b.check(func(w *Write) error {
		if w.TypeID() != b.TypeID() {
			return fmt.Errorf("%w: entity %.80q is of another type", storebase.ErrBadArgument, w.Entity)
		}
		return nil
	})
}

func (b Batch) check(fits func(*Write) error) error {
	if b.Number < 1 || len(b.Writes) == 0 {
		return fmt.Errorf("%w: batch %d has %d writes", storebase.ErrBadArgument, b.Number, len(b.Writes))
	}
	refused, seen := Refusals{}, make(map[[2]string]bool, len(b.Writes))
	for i := range b.Writes {
		w := &b.Writes[i]
		name := [2]string{w.Ownership.Shard.Type, w.Entity}
		if err := cmp.Or(w.check(), fits(w)); err != nil {
			refused[i] = err
		} else if seen[name] {
			refused[i] = fmt.Errorf("%w: entity %.80q is repeated", storebase.ErrBadArgument, w.Entity)
		}
		seen[name] = true
	}
	refuseRepeatedKeys(b.Writes, refused)
	if len(refused) > 0 {
		return refused
	}
	return checkName("writer", b.Writer, maxJournalKey)
}

func (w *Write) check() error {
	err := cmp.Or(CheckClaim(w.Ownership), checkName("entity", w.Entity, maxJournalKey))
	last, covered := w.After, int64(0)
	for _, e := range w.Events {
		err, last = cmp.Or(err, e.check(last+1, MaxValue)), e.Seq
	}
	if w.Snapshot != nil {
		err, covered = cmp.Or(err, w.Snapshot.check(1, maxSnapshot)), w.Snapshot.Seq
	}
	for _, r := range w.Results {
		err = cmp.Or(err, checkName("result key", r.Key, maxJournalKey), checkRange("result size", int64(len(r.Data)), 0, MaxValue))
	}
	return cmp.Or(err, checkRange("prune", w.Prune, 0, covered), w.Mail.check(), checkEntries(w.Entries))
}

func (r Record) check(lowest, maxSize int64) error {
	return cmp.Or(checkName("record name", r.Name, maxJournalKey),
		checkRange("sequence number", r.Seq, lowest, math.MaxInt64-1),
		checkRange("record size", int64(len(r.Data)), 0, maxSize))
}

func checkRange(what string, n, lo, hi int64) error {
	if n < lo || n > hi {
		return fmt.Errorf("%w: %s %d is outside %d to %d", storebase.ErrBadArgument, what, n, lo, hi)
	}
	return nil
}

// CheckLoad validates the arguments of [Journal.Load].
func CheckLoad(r TypeID, queries []Query) error {
	err := CheckTypeID(r)
	for _, q := range queries {
		err = cmp.Or(err, checkName("entity", q.Entity, maxJournalKey), checkRange("limit", int64(q.Limit), 1, MaxPage))
	}
	return err
}

// maxJournalKey keeps an entity, a result key, a type and a cluster within one index entry.
const maxJournalKey = 640
