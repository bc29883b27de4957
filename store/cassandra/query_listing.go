package cassandra

import (
	"bytes"
	"cmp"
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/troupe-go/troupe/store/cassandra/internal/cql"
	"github.com/troupe-go/troupe/store/cassandra/internal/hint"
	"github.com/troupe-go/troupe/store/driver"
)

// purgePage is smaller than a page of keys, because each purged entity takes a transaction.
const purgePage = 128

// listing reads the keys of a type, and removes the deleted entities among them.
type listing struct {
	entities *entities
	settler  *settler
	relay    *relay
	modes    *feedModes
}

// Entities implements [driver.Journal].
func (l listing) Entities(ctx context.Context, r driver.TypeID, after string, limit int) (page []driver.Listed, err error) {
	if err := driver.CheckEntities(r, after, limit); err != nil {
		return nil, err
	}
	found, err := l.page(ctx, r, after, limit)
	for _, e := range found {
		page = append(page, driver.Listed{Key: e.ID, Deleted: e.deleted()})
	}
	return page, err
}

func (l listing) page(ctx context.Context, r driver.TypeID, after string, limit int) (page []*entity, err error) {
	selected := hint.Where(`due = 0 AND id = 0 AND entity > ?`, after)
	var seen hint.Distinct
	err = l.entities.hints.Scan(ctx, r.Cluster, []string{hint.KeysClass + r.Type}, selected, limit, func(found []hint.Hint) (bool, error) {
		listed, err := cql.MapAll(seen.Filter(found), func(h hint.Hint) (*entity, error) {
			p := l.entities.partition(r, h.EntityKey)
			e, err := l.entities.read(ctx, p, p.DB.Quorum)
			if err == nil && e.mail.Listed == (hint.Ref{}) {
				l.settler.discard(ctx, h)
				return nil, nil
			}
			return &e, err
		})
		page = append(page, slices.DeleteFunc(listed, func(e *entity) bool { return e == nil })...)
		return len(page) < limit, err
	})
	if err != nil {
		return nil, err
	}
	return page[:min(limit, len(page))], nil
}

// Purge implements [driver.Journal]. It leaves an entity that has messages or dead letters.
func (l listing) Purge(ctx context.Context, r driver.TypeID, after string, limit int, now time.Time) (next string, purged int, err error) {
	if err := driver.CheckEntities(r, after, limit); err != nil {
		return "", 0, err
	}
	limit = min(limit, purgePage)
	page, err := l.page(ctx, r, after, limit)
	if err != nil {
		return "", 0, err
	}
	if len(page) == limit {
		next = page[limit-1].ID
	}
	var count atomic.Int64
	err = cql.ForAll(page, func(e *entity) error {
		done, err := l.purge(ctx, *e, now)
		if done {
			count.Add(1)
		}
		return err
	})
	return next, int(count.Load()), err
}

// purge leaves an entity that changes meanwhile to the next pass.
func (l listing) purge(ctx context.Context, e entity, now time.Time) (done bool, err error) {
	feedsOff, err := l.modes.isOff(ctx, e.Ring)
	if err != nil {
		return false, err
	}
	if ok, err := l.purgeable(ctx, &e, now, feedsOff); !ok {
		return false, err
	}
	commits := e.header.Commits
	e, err = l.pruneAll(ctx, e, feedsOff)
	if err != nil || e.header.Commits != commits || e.header.Last > e.header.Pruned || !unused(&e) {
		return false, err
	}
	if e.header.HasArchive {
		if err := cmp.Or(archive{e.partition}.deleteID(ctx, commits), e.deleteTraces(ctx, time.Now().UnixMicro())); err != nil {
			return false, err
		}
	}
	if err := (heads{e.db, e.Ring}).raise(ctx, purgeFloor, e.header.head()); err != nil {
		return false, err
	}
	indexed, err := e.indexRows(ctx) // a node without the index leaves them when it deletes
	if err != nil {
		return false, err
	}
	t := begin(e)
	erase(t)
	t.unindexed = e.entryHints(indexed)
	done, err = l.entities.run(ctx, t)
	if done {
		l.entities.hints.Remove(ctx, t.obsolete...)
	}
	return done, err
}

// unused reports whether an entity is deleted and has no mail.
func unused(e *entity) bool {
	return e.deleted() && e.count(immediate) == 0 && e.count(timed)+e.count(dead) == 0
}

func (l listing) purgeable(ctx context.Context, e *entity, now time.Time, feedsOff bool) (bool, error) {
	awaitsIndex := !feedsOff && e.feedLags() && e.mail.Feed == ""
	if !unused(e) || awaitsIndex || e.header.Last-e.header.Pruned > driver.MaxPurgedEvents {
		return false, nil
	}
	snapshot, _, err := cql.First(ctx, e.Rows(`part = 'snapshot'`))
	if err != nil || bytes.Compare(snapshot.Data, driver.PurgeTime(now)) > 0 {
		return false, err
	}
	keys, err := l.entities.stream(e.partition).resultKeys(ctx, "", 2)
	return err == nil && !slices.ContainsFunc(keys, func(key string) bool { return key != driver.IDResult }), err
}

// pruneAll ends what a deleted entity has outside its partition: in the archive, its outbox and its feed.
func (l listing) pruneAll(ctx context.Context, e entity, feedsOff bool) (_ entity, err error) {
	for {
		if e, err = l.relay.catchUpUnless(ctx, e, e.mail.Feed, feedsOff); err != nil {
			return e, err
		}
		err = l.entities.sweep(ctx, &e)
		if err != nil || !e.deleted() || e.header.Last <= e.header.Pruned {
			return e, err
		}
		t := begin(e)
		h := &t.header
		if h.Archived > h.Pruned {
			h.Sweep = [2]int64{h.Pruned + 1, h.Archived}
		}
		h.Pruned = h.Last
		t.changes = append(t.changes, t.Remove(`part = 'event'`))
		t.unstage()
		if e, err = l.entities.advance(ctx, t); err != nil {
			return e, err
		}
	}
}

// erase deletes an entity's rows. What fences its owners and deduplicates its writes stays until it expires.
func erase(t *mutation) {
	h, m := t.header, t.mail
	t.owner, t.sender = true, true
	t.version = nextReservation(t.version) // refuses a late reservation, which would outlive the header
	t.header = entityHeader{Epoch: h.Epoch, Commits: h.Commits, Writer: h.Writer, Digest: h.Digest}
	t.mail = mailHeader{Purged: true, Outbox: m.Outbox, Feed: m.Feed}
	t.inbox = inboxHeader{Receipts: t.inbox.Receipts}
	for _, part := range []string{eventPart, outboxPart, resultPart, snapshotPart, tracePart} {
		t.changes = append(t.changes, t.Remove(`part = ?`, part))
	}
	t.obsolete = append(t.obsolete, t.hint(m.Listed, driver.Position{}).Key)
}
