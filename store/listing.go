package store

import (
	"cmp"
	"context"
	"encoding/binary"
	"strconv"
	"time"
)

// A Listed is an entity in a page of [Journal.Entities].
type Listed struct {
	Key     string // see [EntityKey]
	Deleted bool   // its Head is the Origin of its snapshot
}

// MaxPurgedEvents bounds the work of [Journal.Purge] for one entity. Only an interrupted deletion
// leaves more, and the entity's next recovery completes that.
const MaxPurgedEvents = 1000

// PurgeTime returns the data of a deletion's snapshot that may be purged from t on.
func PurgeTime(t time.Time) []byte { return binary.BigEndian.AppendUint64(nil, uint64(t.UnixMicro())) }

// CheckEntities validates the arguments of [Journal.Entities] and [Journal.Purge]. It is driver API.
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
func ListIDs(ctx context.Context, db Journal, r Ring, after string, limit int) (ids []string, next string, err error) {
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
