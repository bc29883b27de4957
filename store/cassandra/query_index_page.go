package cassandra

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/troupe-go/troupe/store/cassandra/internal/cql"
	"github.com/troupe-go/troupe/store/cassandra/internal/hint"
	"github.com/troupe-go/troupe/store/driver"
)

// A pageReader reads one page of an index, and misses no entity that stays within that page's range.
//
// Lanes and entities are read at different times, and an entity may change its key in between. The hint of its old
// key then becomes a forwarding hint. So a scan that ends within scanWithin sees a hint for each key that existed at its
// start. The hints only select entities, and the page has the keys that those have when they are read.
type pageReader struct {
	indexes
	ring  driver.TypeID
	query driver.IndexRange

	read    map[string]bool // entities
	entries []foundEntry    // theirs within the query's range, in its order
}

// page repeats a scan that was too slow. The next is quicker, because it reads no entity again.
func (p *pageReader) page(ctx context.Context) ([]foundEntry, error) {
	err := cql.ErrChanged
	for errors.Is(err, cql.ErrChanged) {
		err = p.scan(ctx)
	}
	if err == nil && len(p.entries) == 0 && isLookup(p.query) { // a key that passes to another entity is not forwarded
		err = p.followOwners(ctx, []string{p.query.From})
	}
	if err != nil {
		return nil, err
	}
	return p.entries[:min(p.query.Limit, len(p.entries))], nil
}

// scan reads hints until the page is full. It returns errChanged if a forwarding hint may have expired unseen.
func (p *pageReader) scan(ctx context.Context) error {
	q, deadline := p.query, time.Now().Add(hint.ScanWithin)
	lanes, err := p.indexLanes(ctx, p.ring, q.Index)
	if err != nil {
		return err
	}
	var pending pendingHints
	missing, falseHints := q.Limit, 0
	selected, order := entryRange(q)
	err = p.entities.hints.MergeLanes(ctx, lanes, selected, order, q.Limit, func(found []hint.Hint) (bool, error) {
		if time.Now().After(deadline) {
			return false, cql.ErrChanged
		}
		for _, h := range found {
			pending.add(h, q)
			if len(pending.current) < min(missing+falseHints, q.Limit) { // larger steps pass a run of false hints sooner
				continue
			}
			if err := p.confirm(ctx, pending.take(scannedKeys(q, h))); err != nil {
				return false, err
			}
			missing = q.Limit - p.countUpTo(h)
			if missing <= 0 {
				return false, nil
			}
			falseHints += missing
		}
		return true, nil
	})
	switch {
	case err != nil || missing <= 0:
		return err
	case time.Now().After(deadline):
		return cql.ErrChanged
	}
	return p.confirm(ctx, pending.take(q.From, q.To))
}

// countUpTo counts the entries that do not follow a hint. Those that do may have unseen ones before them.
func (p *pageReader) countUpTo(h hint.Hint) int {
	n, found := slices.BinarySearchFunc(p.entries, foundEntry{IndexRow: driver.IndexRow{Key: h.IndexKey, Entity: h.EntityKey}}, entryOrder(p.query))
	if found {
		n++
	}
	return n
}

// confirm adds the entries of the entities that some hints point to.
func (p *pageReader) confirm(ctx context.Context, found []hint.Hint) error {
	unread := slices.DeleteFunc(slices.Clone(found), func(h hint.Hint) bool { return p.read[h.EntityKey] })
	entries, err := p.settler.confirmEntries(ctx, unread)
	if err != nil {
		return err
	}
	for _, h := range unread {
		p.read[h.EntityKey] = true
	}
	p.add(entries)
	return p.followOwners(ctx, ownerless(found, p.entries))
}

func (p *pageReader) add(entries []foundEntry) {
	for _, e := range entries {
		if inRange(p.query, e) {
			p.entries = append(p.entries, e)
		}
	}
	order := entryOrder(p.query)
	slices.SortFunc(p.entries, order)
	p.entries = slices.CompactFunc(p.entries, func(a, b foundEntry) bool { return order(a, b) == 0 })
}

// followOwners corrects the entries for the unique keys that have changed their owners meanwhile. It adds the
// owners of the missing keys, and reads a former owner again, because its new key may be on the page too.
func (p *pageReader) followOwners(ctx context.Context, missing []string) error {
	keys, index := uniqueKeys{p.entities, p.ring}, p.query.Index
	found, err := cql.MapAll(missing, func(key string) (foundEntry, error) { return keys.owner(ctx, driver.UniqueKey{Index: index, Key: key}) })
	for err == nil {
		p.add(found)
		var former map[string]indexRow
		p.entries, former, err = keys.dropFormerOwners(ctx, index, p.entries)
		if len(former) == 0 {
			break
		}
		found = nil
		for id, row := range former {
			found = append(found, row.entries(id)...)
		}
	}
	return err
}

// pendingHints are those that a scan has passed without reading their entities.
type pendingHints struct{ current, forwarding []hint.Hint }

func (p *pendingHints) add(h hint.Hint, q driver.IndexRange) {
	if h.Forward == nil {
		p.current = append(p.current, h)
	} else if h.Forward.Overlaps(q.From, q.To) {
		p.forwarding = append(p.forwarding, h)
	}
}

// take removes and returns the current hints, and those that forward to a range of keys. An entity that has moved
// beyond the page therefore costs no read.
func (p *pendingHints) take(from, to string) []hint.Hint {
	taken, kept := p.current, p.forwarding[:0]
	for _, h := range p.forwarding {
		if h.Forward.Overlaps(from, to) {
			taken = append(taken, h)
		} else {
			kept = append(kept, h)
		}
	}
	p.current, p.forwarding = nil, kept
	return taken
}

// scannedKeys returns the bounds of the keys that a scan has passed when it reaches a hint.
func scannedKeys(q driver.IndexRange, last hint.Hint) (from, to string) {
	if q.Reverse {
		return last.IndexKey, q.To
	}
	return q.From, last.IndexKey
}

func entryOrder(q driver.IndexRange) func(a, b foundEntry) int {
	return func(a, b foundEntry) int {
		if q.Reverse {
			a, b = b, a
		}
		return cmp.Or(cmp.Compare(a.Key, b.Key), cmp.Compare(a.Entity, b.Entity))
	}
}

// inRange is false for the zero entry.
func inRange(q driver.IndexRange, e foundEntry) bool {
	start, end := driver.IndexRow{Key: q.From, Entity: q.After}, driver.IndexRow{Key: q.To}
	if q.Reverse {
		start.Key, end.Key = q.To, q.From
	}
	order := entryOrder(q)
	return order(foundEntry{IndexRow: start}, e) < 0 && order(e, foundEntry{IndexRow: end}) < 0
}
