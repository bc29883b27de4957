package driver

import (
	"cmp"
	"context"
	"fmt"

	"github.com/troupe-go/troupe/internal/storage/storebase"
)

// An Epoch is the fencing token of a shard's owner: the authority's term and a count within it.
// Each owner has a higher one than all before. The zero Epoch is invalid.
type Epoch struct{ Term, N uint64 }

// Compare orders epochs by term, then by count.
func (e Epoch) Compare(o Epoch) int {
	return cmp.Or(cmp.Compare(e.Term, o.Term), cmp.Compare(e.N, o.N))
}

// String returns term.count, such as 3.17.
func (e Epoch) String() string { return fmt.Sprintf("%d.%d", e.Term, e.N) }

// A Shard is what has one owner at a time, and is fenced as a whole.
type Shard struct {
	Cluster string // the name that the nodes have in common; an id would end with its bootstrap
	Type    string // of the entities
	ID      string
}

// String returns cluster/type/id.
func (s Shard) String() string { return s.Cluster + "/" + s.Type + "/" + s.ID }

// An Ownership is a shard and the fencing epoch of one of its owners.
type Ownership struct {
	Shard Shard
	Epoch Epoch
}

// An Entry is what is stored under a key.
type Entry struct {
	Key      string
	Value    []byte // no other's; nil and empty are the same
	Revision storebase.Revision
	Epoch    Epoch // under which it was written
}

// Exists reports whether there is such a key.
func (e Entry) Exists() bool { return e.Epoch != Epoch{} }

// A ShardKey is a key of [State] and the ID of the shard that holds it.
type ShardKey struct{ Shard, Key string }

// Limits of [State.SampleKeys].
const (
	SamplePerShard = 8
	MaxSample      = 4000
)

// How large things may be.
const (
	MaxKey   = 2 << 10 // bytes of a key
	MaxValue = 1 << 20 // bytes of a value
	MaxPage  = 1000    // entries of a page

	// PageBytes ends a page: it has no entry more once its values have so many bytes.
	PageBytes = 1 << 20
)

// State is bytes under keys, which only the owner of their shard can change. A
// write names its ownership, and is refused by the database when a higher epoch of
// the shard was ever claimed, or written under: see [StaleEpochError]. A process
// that lost its shard while it was paused, cut off or slow can thus do no harm,
// however late it writes. This holds as long as the database loses no commit: a failover needs
// synchronous replication.
//
// Keys may have up to [MaxKey] bytes, and are ordered by them.
type State interface {
	// Claim makes the ownership's epoch the shard's: whatever is written under an older one is refused
	// from now on, also when it was sent before. An owner claims before it reads, so that what it
	// reads is final but for its own writes. It returns store.ErrStaleEpoch if the shard has a higher
	// epoch.
	Claim(ctx context.Context, t Ownership) error

	// Get reads an entry, never from a lagging replica. One that does not exist has the key, and
	// the revision to put it at.
	Get(ctx context.Context, s Shard, key string) (Entry, error)

	// Put writes the value if the key is at the given revision, and returns the new one. It returns
	// store.ErrConflict otherwise, or store.ErrStaleEpoch if the shard has a higher epoch. It also claims
	// the shard. Two writes of the same value at the same epoch and revision count as one, so
	// concurrent writers must make their values differ.
	Put(ctx context.Context, t Ownership, key string, at storebase.Revision, value []byte) (storebase.Revision, error)

	// Delete deletes the entry, if it is still at that revision, and returns the one that the key
	// has now; errors are as for Put. If there is no such key, there is nothing to do, and that is
	// no error.
	Delete(ctx context.Context, t Ownership, key string, at storebase.Revision) (storebase.Revision, error)

	// List returns a shard's entries after a key, in byte order: at most limit (up to [MaxPage]),
	// stopping once the values reach [PageBytes]. An empty page is the end. Pages are consistent
	// only for the owner that has claimed the shard.
	List(ctx context.Context, s Shard, after string, limit int) ([]Entry, error)

	// SampleKeys returns the first [SamplePerShard] keys greater than after from each shard of an
	// entity type, up to [MaxSample] in all, in no particular order. Package shard uses it to infer
	// the shard count of state that was stored without one.
	SampleKeys(ctx context.Context, r TypeID, after string) ([]ShardKey, error)
}
