package driver

import (
	"cmp"
	"encoding/binary"
	"time"
)

// A Listed is an entity in a page of [Journal.Entities].
type Listed struct {
	Key     string // see store.EntityKey
	Deleted bool   // its Head is the Origin of its snapshot
}

// MaxPurgedEvents bounds the work of [Journal.Purge] for one entity. Only an interrupted deletion
// leaves more, and the entity's next recovery completes that.
const MaxPurgedEvents = 1000

// PurgeTime returns the data of a deletion's snapshot that may be purged from t on.
func PurgeTime(t time.Time) []byte { return binary.BigEndian.AppendUint64(nil, uint64(t.UnixMicro())) }

// CheckEntities validates the arguments of [Journal.Entities] and [Journal.Purge].
func CheckEntities(r TypeID, after string, limit int) error {
	err := cmp.Or(CheckTypeID(r), checkRange("limit", int64(limit), 1, MaxPage))
	if after != "" {
		err = cmp.Or(err, checkName("entity", after, maxJournalKey))
	}
	return err
}

// IDResult is the key of the [Result] that holds the exact ID of an entity whose store.EntityKey ends in a hash.
const IDResult = "id"
