package postgres

import (
	"context"

	"github.com/troupe-go/troupe/internal/basics/batch"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/store/internal/indexrows"
)

// The table is that of migration 15.
const entriesOfIndex = ` FROM journal_index_entries WHERE cluster = $1 AND type = $2 AND name = $3 AND length(key) > 0`

// IndexRows implements [driver.Indexer].
func (s *Store) IndexRows(ctx context.Context, r driver.TypeID, in driver.IndexRange) ([]driver.IndexRow, error) {
	if err := in.Check(r); err != nil {
		return nil, err
	}
	var page []driver.IndexRow
	var entry driver.Entry
	withKey := in.With != nil && in.With.Shard.Cluster == r.Cluster && driver.CheckRead(in.With.Shard, in.With.Key) == nil
	err := s.shared.read(ctx, r.Cluster, batch.Kind{Work: "index", Type: r.Type, Name: in.Index}, 1+in.Limit/indexRowsPerLoad, func(all *questions) {
		all.indexRows(r.Type, in, &page)
		if withKey {
			all.shardKey(in.With.Shard, in.With.Key, &entry)
		}
	})
	if err != nil {
		return nil, unknown("read an index of", r.String(), err)
	}
	if withKey {
		in.With.Entry = &entry
	}
	return page, nil
}

// indexRowsPerLoad is about how many rows of a page count as one load. Most pages are far from full.
const indexRowsPerLoad = 100

// KeyOwners implements [driver.Indexer].
func (s *Store) KeyOwners(ctx context.Context, r driver.TypeID, keys []driver.UniqueKey) ([]string, error) {
	var payload []byte
	var index column
	var key blobs
	for _, k := range keys {
		index.text(k.Index)
		key.add(&payload, []byte(k.Key))
	}
	var i int
	var owner string
	owners, q := make([]string, len(keys)), indexed()
	q.add(`
SELECT k.i, e.entity FROM unnest($4::text[], $5::int[], $6::int[]) WITH ORDINALITY k(name, at, len, i), LATERAL (
	SELECT entity FROM journal_index_entries WHERE key = substr($3, k.at, k.len) AND name = k.name AND type = $2 AND cluster = $1 AND is_unique LIMIT 1) e`,
		r.Cluster, r.Type, payload, index, key.at, key.size).into(&i, &owner).each(func() { owners[i-1] = owner })
	return owners, s.query(ctx, "read unique keys of", r.String(), q)
}

// DropIndex implements [driver.Indexer].
func (s *Store) DropIndex(ctx context.Context, r driver.TypeID, index string, limit int) (done bool, err error) {
	err = driver.IndexRange{Index: index, Limit: limit}.Check(r)
	if err != nil {
		return false, err
	}
	q := indexed()
	q.add(`SET LOCAL enable_sort = off`)
	q.add(`SET LOCAL lock_timeout = '100ms'`)
	q.add(`DELETE FROM journal_index_entries WHERE ctid = ANY (ARRAY(SELECT ctid`+entriesOfIndex+` ORDER BY key LIMIT $4 FOR UPDATE SKIP LOCKED))`, r.Cluster, r.Type, index, limit)
	q.add(`SELECT (SELECT true`+entriesOfIndex+` ORDER BY key LIMIT 1) IS NULL`, r.Cluster, r.Type, index).into(&done)
	err = s.query(ctx, "drop an index of", r.String(), q)
	return err == nil && done, err
}

// EntriesOf implements [driver.Indexer].
func (s *Store) EntriesOf(ctx context.Context, r driver.TypeID, entities []string) ([][]driver.IndexEntries, error) {
	var names column
	for _, entity := range entities {
		names.text(entity)
	}
	var i int
	var e driver.IndexEntries
	var key []byte
	all, q := make([][]driver.IndexEntries, len(entities)), indexed()
	q.add(`
SELECT k.i, e.* FROM unnest($3::text[]) WITH ORDINALITY k(entity, i), LATERAL (
	SELECT name, key, is_unique, value FROM journal_index_entries WHERE entity = k.entity AND type = $2 AND cluster = $1 OFFSET 0) e
ORDER BY 1, 2, 3`, r.Cluster, r.Type, names).
		into(&i, &e.Index, &key, &e.Unique, &e.Value).each(func() { all[i-1] = indexrows.Add(all[i-1], e, string(key)) })
	return all, s.query(ctx, "read index entries of", r.String(), q)
}
