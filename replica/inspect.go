package replica

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/basics/sorting"
	"github.com/troupe-go/troupe/replica/internal/replicator"
)

// Stats summarizes a node's replicated data.
type Stats struct {
	Keys    int               // including tombstones, and expired keys that are not yet removed
	Bytes   int64             // their encoded size
	Waiting int               // calls that are waiting for other nodes
	Drops   map[string]uint64 // discarded messages and records by reason
}

// StatsOf returns the node's statistics. They are zero if it holds no replicated data.
func StatsOf(n *troupe.Node) (st Stats) {
	if s := slotOf(n).service.Load(); s != nil {
		s.step(func(c *replicator.Core) {
			st.Keys, st.Bytes = c.Size()
			st.Waiting, st.Drops = len(s.requests), s.drops.Read()
		})
	}
	return st
}

// KeyInfo describes a node's copy of a key.
type KeyInfo struct {
	Name    string    `json:"key"`
	Type    string    `json:"type"`
	Bytes   int       `json:"bytes"`
	Durable bool      `json:"durable,omitempty"`
	Deleted bool      `json:"deleted,omitempty"`
	Expires time.Time `json:"expires,omitzero"`
}

// Keys returns up to limit of the node's keys that sort after the given name, in order. Each call
// examines all keys.
func Keys(n *troupe.Node, after string, limit int) []KeyInfo {
	s := slotOf(n).service.Load()
	if s == nil || limit <= 0 {
		return nil
	}
	var first []*replicator.Entry
	trim := func() {
		sorting.Func(first, func(a, b *replicator.Entry) int { return cmp.Compare(a.Key, b.Key) })
		first = first[:min(len(first), limit)]
	}
	for i := range 256 {
		var part []*replicator.Entry
		s.step(func(c *replicator.Core) { part = c.Part(uint8(i)) })
		first = append(first, slices.DeleteFunc(part, func(e *replicator.Entry) bool { return e.Key <= after })...)
		if len(first)/2 > limit {
			trim()
		}
	}
	trim()
	keys := make([]KeyInfo, len(first))
	for i, e := range first {
		keys[i] = KeyInfo{Name: e.Key, Type: e.Type.Name, Bytes: int(e.Size), Durable: e.Durable, Deleted: e.State == nil}
		if e.Expires != replicator.Never {
			keys[i].Expires = time.UnixMilli(e.Expires).UTC()
		}
	}
	return keys
}

// WaitReplication is the kind of the waits that [Waits] returns.
const WaitReplication = replicator.WaitKind

// Waits describes up to 20 calls that have been waiting for other nodes or the store for 100 ms or
// more.
func Waits(n *troupe.Node) (waits []troupe.Wait) {
	const minAge = 100 * time.Millisecond
	s := slotOf(n).service.Load()
	if s == nil {
		return nil
	}
	s.step(func(c *replicator.Core) { waits = c.Waits(minAge) })
	for key, began := range s.storage.saving.Range {
		if since := began.(time.Time); len(waits) < replicator.MaxWaits && time.Since(since) >= minAge {
			waits = append(waits, troupe.Wait{What: WaitReplication, Since: since, Why: fmt.Sprintf("the write of key %q waits for the store", key)})
		}
	}
	return waits
}
