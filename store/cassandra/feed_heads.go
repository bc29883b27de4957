package cassandra

import (
	"context"
	"hash/crc32"

	"github.com/troupe-go/troupe/store/cassandra/internal/cql"
	"github.com/troupe-go/troupe/store/driver"
)

const (
	headSlots  = 16 // partitions for each type; part of the stored format
	purgeFloor = "" // in place of a shard
)

// heads holds the last position of each of a type's feeds, and its purge floor. A value is also the
// timestamp of its write, so it only rises.
type heads struct {
	db   *database
	ring driver.TypeID
}

func (h heads) args(shard string, more ...any) []any {
	slot := int(crc32.ChecksumIEEE([]byte(shard)) % headSlots)
	return append([]any{h.ring.Cluster, h.ring.Type, slot, shard}, more...)
}

func (h heads) raise(ctx context.Context, shard string, head int64) error {
	return h.put(ctx, shard, head, head)
}

func (h heads) put(ctx context.Context, shard string, head, stamp int64) error {
	return cql.WritePlain(ctx, h.db.DB, h.insertion(shard, head, stamp))
}

func (h heads) insertion(shard string, head, stamp int64) cql.PlainWrite {
	return cql.Plain(3, `INSERT INTO `+h.db.Prefix+`heads (cluster, type, slot, shard, head) VALUES (?,?,?,?,?) USING TIMESTAMP ?`,
		h.args(shard, head, stamp)...)
}

// remove is only for markerFeed, whose timestamps are the versions of its header.
func (h heads) remove(ctx context.Context, shard string, stamp int64) error {
	return cql.Unknown(h.db.Session.Query(`DELETE FROM `+h.db.Prefix+`heads WHERE cluster = ? AND type = ? AND slot = ? AND shard = ?`, h.args(shard)...).
		WithTimestamp(stamp).ExecContext(ctx))
}

func (h heads) read(ctx context.Context, shard string) (head int64, err error) {
	it := h.db.Session.Query(`SELECT head FROM `+h.db.Prefix+`heads WHERE cluster = ? AND type = ? AND slot = ? AND shard = ?`, h.args(shard)...).IterContext(ctx)
	it.Scan(&head)
	return head, cql.Unknown(it.Close())
}

// ofFeeds returns an Offset with Shard and Head for each feed.
func (h heads) ofFeeds(ctx context.Context) (all []driver.Offset, err error) {
	slots := make([]int, headSlots)
	for i := range slots {
		slots[i] = i
	}
	it := h.db.Session.Query(`SELECT shard, head FROM `+h.db.Prefix+`heads WHERE cluster = ? AND type = ? AND slot IN ? AND shard > ''`,
		h.ring.Cluster, h.ring.Type, slots).IterContext(ctx)
	for o := (driver.Offset{}); it.Scan(&o.Shard, &o.Head); {
		all = append(all, o)
	}
	return all, cql.Unknown(it.Close())
}
