package store

import (
	"cmp"
	"context"
	"encoding/binary"
	"strconv"
	"time"

	"github.com/troupe-go/troupe/actor"
)

// Errors for a store that lacks an optional interface.
const (
	// ErrNoListing means that the store is not a [Lister].
	ErrNoListing = actor.Error("store: this store cannot list entities")
	// ErrNoPurge means that the store is not a [Purger].
	ErrNoPurge = actor.Error("store: this store cannot purge deleted entities")
)

// A Lister is a [Journal] that can list the entities of a type.
type Lister interface {
	Journal
	// Entities returns the first limit entities whose keys sort after the given one, by bytes. It
	// includes deleted ones, so that a call's cost is bounded. It omits those whose Head is 0.
	Entities(ctx context.Context, r Ring, after string, limit int) ([]Listed, error)
}

// A Listed is an entity in a page of a [Lister].
type Listed struct {
	Key     string // see [EntityKey]
	Deleted bool   // its Head is the Origin of its snapshot
}

// A Purger is a [Lister] that can remove the rows of deleted entities.
type Purger interface {
	Lister
	// Purge examines up to limit entities whose keys sort after the given one. It removes each
	// deleted one whose snapshot's data is at most PurgeTime(now), by bytes, and that has no result
	// but [IDResult] and at most [MaxPurgedEvents] events. The same transaction raises the type's
	// [History.Floor] to their heads. Events are retained for projections as if they were pruned.
	// A store may leave an entity whose events have more than 16 MiB.
	//
	// next is the key to continue after, or empty at the end.
	Purge(ctx context.Context, r Ring, after string, limit int, now time.Time) (next string, purged int, err error)
}

// MaxPurgedEvents bounds the work of [Purger.Purge] for one entity. Only an interrupted deletion
// leaves more, and the entity's next recovery completes that.
const MaxPurgedEvents = 1000

// PurgeTime returns the data of a deletion's snapshot that may be purged from t on.
func PurgeTime(t time.Time) []byte { return binary.BigEndian.AppendUint64(nil, uint64(t.UnixMicro())) }

// CheckEntities validates the arguments of [Lister.Entities] and [Purger.Purge]. It is driver API.
func CheckEntities(r Ring, after string, limit int) error {
	err := cmp.Or(CheckRing(r), checkRange("limit", int64(limit), 1, MaxPage))
	if after != "" {
		err = cmp.Or(err, checkName("entity", after, maxJournalKey))
	}
	return err
}

// IDResult is the key of the [Result] that holds the exact ID of an entity whose key is [Hashed].
const IDResult = "id"

// Hashed reports whether an [EntityKey] ends in a hash, and so does not tell the ID.
func Hashed(key string) bool { return len(key) == entityKeySize }

// ListIDs returns the IDs of the stored, undeleted entities among the first limit whose keys sort
// after the given one. It stops early at [PageBytes]. next is the key to continue after, or empty at
// the end. For a hashed key without an [IDResult] it returns the key.
func ListIDs(ctx context.Context, s Store, r Ring, after string, limit int) (ids []string, next string, err error) {
	db, ok := s.(Lister)
	if !ok {
		return nil, "", ErrNoListing
	}
	page, err := db.Entities(ctx, r, after, limit)
	if err != nil {
		return nil, "", err
	}
	if len(page) == limit {
		next = page[limit-1].Key
	}
	var exact []Result // of the next hashed keys
	size := 0
	for i, e := range page {
		id := e.Key
		switch {
		case e.Deleted:
			continue
		case Hashed(id):
			if len(exact) == 0 {
				if exact, err = db.Results(ctx, r, idResults(page[i:])); err != nil {
					return nil, "", err
				}
			}
			id, exact = cmp.Or(string(exact[0].Data), id), exact[1:]
		case id[0] == '"':
			if unquoted, err := strconv.Unquote(id); err == nil {
				id = unquoted
			}
		}
		if ids, size = append(ids, id), size+len(id); size >= PageBytes {
			return ids, e.Key, nil
		}
	}
	return ids, next, nil
}

// idResults addresses the next few exact IDs. One may have hundreds of kilobytes.
func idResults(page []Listed) (commands []CommandID) {
	const atOnce = 16
	for _, e := range page {
		if !e.Deleted && Hashed(e.Key) && len(commands) < atOnce {
			commands = append(commands, CommandID{e.Key, IDResult})
		}
	}
	return commands
}
