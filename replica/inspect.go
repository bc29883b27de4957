package replica

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/internal/basics/sorting"
	"github.com/troupe-go/troupe/replica/internal/replicator"
)

// Stats implements [observe.Replica].
func (s *service) Stats() (st observe.ReplicaStats) {
	s.step(func(c *replicator.Core) {
		st.Keys, st.Bytes = c.Size()
		st.Waiting, st.Drops = len(s.requests), s.drops.Read()
	})
	return st
}

// Keys implements [observe.Replica].
func (s *service) Keys(after string, limit int) []observe.ReplicaKey {
	if limit <= 0 {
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
	keys := make([]observe.ReplicaKey, len(first))
	for i, e := range first {
		keys[i] = observe.ReplicaKey{Name: e.Key, Type: e.Type.Name, Bytes: int(e.Size), Durable: e.Durable, Deleted: e.State == nil}
		if e.Expires != replicator.Never {
			keys[i].Expires = time.UnixMilli(e.Expires).UTC()
		}
	}
	return keys
}

// Waits implements [observe.Replica].
func (s *service) Waits() (waits []troupe.Wait) {
	const minAge = 100 * time.Millisecond
	s.step(func(c *replicator.Core) { waits = c.Waits(minAge) })
	for key, began := range s.storage.saving.Range {
		if since := began.(time.Time); len(waits) < replicator.MaxWaits && time.Since(since) >= minAge {
			waits = append(waits, troupe.Wait{What: replicator.WaitKind, Since: since, Why: fmt.Sprintf("the write of key %q waits for the store", key)})
		}
	}
	return waits
}
