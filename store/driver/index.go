package driver

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/troupe-go/troupe/internal/storage/storebase"
)

// The limits of [IndexEntries].
const (
	MaxIndexKeys  = 100     // for one entity and index
	MaxIndexKey   = 512     // bytes
	MaxIndexValue = 4 << 10 // bytes
	maxIndexName  = 100
)

// Indexer is the part of a store.Store that holds indexes. [Journal.Commit] applies [Write.Entries] with
// the rest of each write, and reads show every acknowledged commit. No two writes of a batch have the
// same unique key.
type Indexer interface {
	// IndexRows returns the first rows of a range, ordered by the bytes of their keys and then of their
	// entities. Fewer than its Limit mean that there are no more.
	IndexRows(ctx context.Context, r TypeID, q IndexRange) ([]IndexRow, error)
	// KeyOwners returns the entity that has each unique key, or "".
	KeyOwners(ctx context.Context, r TypeID, keys []UniqueKey) ([]string, error)
	// DropIndex deletes about limit rows of an index, and reports whether none is left.
	DropIndex(ctx context.Context, r TypeID, index string, limit int) (done bool, err error)
	// EntriesOf returns the entries of each entity, in the order of the indexes' names. All have keys.
	EntriesOf(ctx context.Context, r TypeID, entities []string) ([][]IndexEntries, error)
}

// IndexEntries replace all rows that an entity has in one index.
type IndexEntries struct {
	Index  string
	Keys   []string // any bytes, in ascending order, without repeats; none removes the entity from the index
	Value  []byte   // of each row
	Unique bool     // the write is refused with store.ErrKeyTaken if another entity has a unique row with one of Keys
	// ValueOnly sets the value of the rows that the entity has, and keeps their keys. Keys is empty.
	ValueOnly bool
}

// An IndexRow is one key of one entity.
type IndexRow struct {
	Key, Entity string
	Value       []byte
}

// A UniqueKey is a key of a unique index.
type UniqueKey struct{ Index, Key string }

// An IndexRange selects rows with keys from From up to, but without, To.
type IndexRange struct {
	Index    string
	From, To string
	// After, if set, is the entity of the previous page's last row. That row's key is From, or To in reverse.
	// The range then begins with the other rows of that key that follow it.
	After   string
	Reverse bool
	Limit   int
	// With, if set, lets the store also read a key of a shard, in the same request and from the same snapshot.
	With *KeyRead `cbor:",omitempty" json:",omitempty"`
}

// A KeyRead is a call of [State.Get] that a store may answer along with another read.
type KeyRead struct {
	Shard Shard
	Key   string
	Entry *Entry // set by the store; nil if it has not read the key
}

// Check validates a range. Drivers call it first.
func (q IndexRange) Check(r TypeID) error {
	return cmp.Or(CheckEntities(r, q.After, q.Limit), checkName("index", q.Index, maxIndexName))
}

// UniqueKeys returns the keys for which w can be refused with store.ErrKeyTaken.
func (w *Write) UniqueKeys() (keys []UniqueKey) {
	for _, e := range w.Entries {
		if !e.Unique {
			continue
		}
		for _, key := range e.Keys {
			keys = append(keys, UniqueKey{e.Index, key})
		}
	}
	return keys
}

func checkEntries(all []IndexEntries) error {
	for i, e := range all {
		if slices.ContainsFunc(all[:i], func(earlier IndexEntries) bool { return earlier.Index == e.Index }) {
			return fmt.Errorf("%w: index %.80q is repeated", storebase.ErrBadArgument, e.Index)
		}
		if err := e.check(); err != nil {
			return err
		}
	}
	return nil
}

func (e IndexEntries) check() error {
	previous := ""
	for _, key := range e.Keys {
		if key <= previous || len(key) > MaxIndexKey || e.ValueOnly {
			return fmt.Errorf("%w: a key of index %.80q is empty, too long, out of order or unexpected", storebase.ErrBadArgument, e.Index)
		}
		previous = key
	}
	return cmp.Or(checkName("index", e.Index, maxIndexName),
		checkRange("number of index keys", int64(len(e.Keys)), 0, MaxIndexKeys),
		checkRange("size of an index value", int64(len(e.Value)), 0, MaxIndexValue))
}

// refuseRepeatedKeys refuses each write that has a unique key of an earlier one.
func refuseRepeatedKeys(writes []Write, refused Refusals) {
	seen := map[[3]string]bool{}
	for i := range writes {
		for _, key := range writes[i].UniqueKeys() {
			name := [3]string{writes[i].Ownership.Shard.Type, key.Index, key.Key}
			if seen[name] {
				refused[i] = fmt.Errorf("%w: a key of index %.80q is repeated in the batch", storebase.ErrBadArgument, key.Index)
			}
			seen[name] = true
		}
	}
}
