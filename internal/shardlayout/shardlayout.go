// Package shardlayout has the record in which package shard stores how a type's IDs are divided.
package shardlayout

import (
	"context"
	"fmt"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/store"
)

// Key names the shard and the key under which a type's record is stored.
const Key = "declaration"

// ErrLayout is documented in package shard.
const ErrLayout = actor.Error("shard: state is stored under another Shards or ShardOf")

const format = "%d shards, ShardOf %08x"

// A Record is a type's shard count and the fingerprint of its shard function.
type Record struct {
	Shards      int
	Fingerprint uint32
}

// String returns the form that is stored, and compared between nodes.
func (r Record) String() string { return fmt.Sprintf(format, r.Shards, r.Fingerprint) }

// Read returns a type's record, or the zero Record if it has none.
func Read(ctx context.Context, db store.State, ring store.Ring) (Record, error) {
	e, err := db.Get(ctx, ring.Shard(Key), Key)
	if err != nil || !e.Exists() {
		return Record{}, err
	}
	var r Record
	if _, err := fmt.Sscanf(string(e.Value), format, &r.Shards, &r.Fingerprint); err != nil || r.Shards <= 0 {
		return Record{}, fmt.Errorf("%w: unreadable record %.80q", ErrLayout, e.Value)
	}
	return r, nil
}
