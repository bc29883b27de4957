// Package shardlayout has the records that say how a type's IDs are divided into shards, now and
// before each change of that.
package shardlayout

import (
	"context"
	"fmt"
	"strings"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

// Key names the shard and the key under which a type's record is stored.
const Key = "declaration"

// PinsShard names the shard whose entries are a type's pinned homes.
const PinsShard = "homes"

// MaxShards is the highest shard count.
const MaxShards = 1 << 20

// ErrLayout is documented in package shard.
const ErrLayout = actor.Error("shard: state is stored under another Shards or ShardOf")

// A Record is a type's shard count and the fingerprint of its shard function.
type Record struct {
	Shards      int
	Fingerprint uint32
	// AnyFunction means that there is no fingerprint yet. The first node to store something adds it.
	AnyFunction bool
	// Generation counts the completed changes.
	Generation int
	// Next is the count of an unfinished change, or 0.
	Next int
}

// String returns the form that is stored, and compared between nodes.
func (r Record) String() string {
	s := fmt.Sprintf("%d shards", r.Shards)
	if r.Generation > 0 {
		s += fmt.Sprintf(", reshard %d", r.Generation)
	}
	if r.Next > 0 {
		s += fmt.Sprintf(", changing to %d", r.Next)
	}
	if !r.AnyFunction {
		s += fmt.Sprintf(", ShardOf %08x", r.Fingerprint)
	}
	return s
}

// Parse is the inverse of [Record.String]. It refuses any other text, such as a later release's.
func Parse(text string) (Record, error) {
	r := Record{AnyFunction: !strings.Contains(text, "ShardOf")}
	fields := map[string]any{"%d shards": &r.Shards, "reshard %d": &r.Generation, "changing to %d": &r.Next, "ShardOf %08x": &r.Fingerprint}
	for part := range strings.SplitSeq(text, ", ") {
		for format, field := range fields {
			if _, err := fmt.Sscanf(part, format, field); err == nil {
				break
			}
		}
	}
	if r.String() != text || r.Shards < 1 || max(r.Shards, r.Next) > MaxShards || r.AnyFunction && r.Generation == 0 {
		return Record{}, fmt.Errorf("%w: unreadable record %.80q", ErrLayout, text)
	}
	return r, nil
}

// Read returns a type's record, or the zero Record if it has none, and the revision to replace it at.
func Read(ctx context.Context, db driver.State, ring driver.TypeID) (Record, store.Revision, error) {
	e, err := db.Get(ctx, ring.Shard(Key), Key)
	if err != nil || !e.Exists() {
		return Record{}, e.Revision, err
	}
	r, err := Parse(string(e.Value))
	return r, e.Revision, err
}

// Write replaces a type's record, if that is still at a revision.
func Write(ctx context.Context, db driver.State, ring driver.TypeID, at store.Revision, r Record) (store.Revision, error) {
	return db.Put(ctx, Metadata(ring), Key, at, []byte(r.String()))
}

// Metadata is the tenure for facts about a whole type. Any node may write under it.
func Metadata(r driver.TypeID) driver.Ownership {
	return driver.Ownership{Shard: r.Shard(Key), Epoch: driver.Epoch{Term: 1}}
}
