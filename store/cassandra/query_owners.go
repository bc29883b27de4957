package cassandra

import (
	"context"
	"slices"

	"github.com/troupe-go/troupe/store/cassandra/internal/cql"
	"github.com/troupe-go/troupe/store/cassandra/internal/hint"
	"github.com/troupe-go/troupe/store/driver"
)

// owner returns the entry of the entity that has committed a key, or the zero value. A key gets a new claim before
// it passes on, so it was free if its claim has stayed the same and no candidate had it.
func (u uniqueKeys) owner(ctx context.Context, k driver.UniqueKey) (foundEntry, error) {
	for checked := int64(0); ; {
		c, err := u.read(ctx, k, u.entities.db.Quorum)
		if err != nil || c.nonce == 0 || c.nonce == checked {
			return foundEntry{}, err
		}
		found, err := cql.MapAll(c.candidates(), func(id string) (foundEntry, error) { return u.entry(ctx, k, id) })
		if err != nil {
			return foundEntry{}, err
		}
		if at := slices.IndexFunc(found, func(e foundEntry) bool { return e.unique }); at >= 0 {
			return found[at], nil
		}
		checked = c.nonce
	}
}

func (u uniqueKeys) entry(ctx context.Context, k driver.UniqueKey, id string) (foundEntry, error) {
	r, err := u.entities.partition(u.ring, id).resolvedIndexRow(ctx, k.Index)
	return r.entry(id, k.Key), err
}

// isLookup reports whether a range selects one key and its extensions.
func isLookup(q driver.IndexRange) bool { return q.From != "" && q.To == q.From+"\xff" }

// ownerless returns the unique keys that have one of some sorted hints, and no entry.
func ownerless(hints []hint.Hint, page []foundEntry) (keys []string) {
	owned := map[string]bool{}
	for _, e := range page {
		owned[e.Key] = owned[e.Key] || e.unique
	}
	for _, h := range hints {
		if h.Unique && h.Forward == nil && !owned[h.IndexKey] {
			keys = append(keys, h.IndexKey)
		}
	}
	return slices.Compact(keys)
}

// dropFormerOwners keeps two owners of a key only if both still have it, as after an inconsistent backup. It also
// returns the current row of each entity that it has dropped.
func (u uniqueKeys) dropFormerOwners(ctx context.Context, index string, page []foundEntry) ([]foundEntry, map[string]indexRow, error) {
	former := map[string]indexRow{}
	for i := len(page) - 2; i >= 0; i-- {
		if a, b := page[i], page[i+1]; !a.unique || !b.unique || a.Key != b.Key {
			continue
		}
		rows, err := cql.MapAll(page[i:i+2], func(e foundEntry) (indexRow, error) {
			return u.entities.partition(u.ring, e.Entity).resolvedIndexRow(ctx, index)
		})
		if err != nil {
			return nil, nil, err
		}
		for at, row := range rows {
			if e := page[i+at]; row.entry(e.Entity, e.Key).ref != e.ref {
				former[e.Entity], page = row, slices.Delete(page, i+at, i+at+1)
				break
			}
		}
	}
	return page, former, nil
}
