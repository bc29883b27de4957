package cassandra

import (
	"cmp"
	"context"
	"slices"

	"github.com/troupe-go/troupe/store"
)

// owner returns the entry of the entity that has committed a key, or the zero value. A key gets a new claim before
// it passes on, so it was free if its claim has stayed the same and no candidate had it.
func (u uniqueKeys) owner(ctx context.Context, k store.UniqueKey) (foundEntry, error) {
	for checked := int64(0); ; {
		c, err := u.read(ctx, k, u.entities.db.quorum)
		if err != nil || c.nonce == 0 || c.nonce == checked {
			return foundEntry{}, err
		}
		found, err := mapAll(c.candidates(), func(id string) (foundEntry, error) { return u.entry(ctx, k, id) })
		if err != nil {
			return foundEntry{}, err
		}
		if at := slices.IndexFunc(found, func(e foundEntry) bool { return e.unique }); at >= 0 {
			return found[at], nil
		}
		checked = c.nonce
	}
}

func (u uniqueKeys) entry(ctx context.Context, k store.UniqueKey, id string) (foundEntry, error) {
	r, err := u.entities.partition(u.ring, id).resolvedIndexRow(ctx, k.Index)
	return r.entry(id, k.Key), err
}

// isLookup reports whether a range selects one key and its extensions.
func isLookup(q store.IndexRange) bool { return q.From != "" && q.To == q.From+"\xff" }

// ownerless returns the unique keys that have one of some sorted hints, and no entry.
func ownerless(hints []hint, page []foundEntry) (keys []string) {
	owned := map[string]bool{}
	for _, e := range page {
		owned[e.Key] = owned[e.Key] || e.unique
	}
	for _, h := range hints {
		if h.Unique && !owned[h.indexKey] {
			keys = append(keys, h.indexKey)
		}
	}
	return slices.Compact(keys)
}

// followOwners corrects a page for the unique keys that have changed their owners while it was read. It adds the
// owners of the missing keys, and returns the page in order.
func (u uniqueKeys) followOwners(ctx context.Context, q store.IndexRange, page []foundEntry, missing []string) ([]foundEntry, error) {
	start, direction := store.IndexRow{Key: q.From, Entity: q.After}, 1
	if q.Reverse {
		start.Key, direction = q.To, -1
	}
	order := func(a, b foundEntry) int {
		return direction * cmp.Or(cmp.Compare(a.Key, b.Key), cmp.Compare(a.Entity, b.Entity))
	}
	owners, err := mapAll(missing, func(key string) (foundEntry, error) { return u.owner(ctx, store.UniqueKey{Index: q.Index, Key: key}) })
	if err != nil {
		return nil, err
	}
	for _, e := range owners {
		if e.unique && order(foundEntry{IndexRow: start}, e) < 0 {
			page = append(page, e)
		}
	}
	slices.SortFunc(page, order)
	return u.dropFormerOwners(ctx, q.Index, slices.CompactFunc(page, func(a, b foundEntry) bool { return order(a, b) == 0 }))
}

// dropFormerOwners keeps two owners of a key only if both still have it, as after an inconsistent backup.
func (u uniqueKeys) dropFormerOwners(ctx context.Context, index string, page []foundEntry) ([]foundEntry, error) {
	for i := len(page) - 2; i >= 0; i-- {
		if a, b := page[i], page[i+1]; !a.unique || !b.unique || a.Key != b.Key {
			continue
		}
		lost, err := mapAll(page[i:i+2], func(e foundEntry) (bool, error) {
			now, err := u.entry(ctx, store.UniqueKey{Index: index, Key: e.Key}, e.Entity)
			return now.ref != e.ref, err
		})
		if err != nil {
			return nil, err
		}
		if at := slices.Index(lost, true); at >= 0 {
			page = slices.Delete(page, i+at, i+at+1)
		}
	}
	return page, nil
}
