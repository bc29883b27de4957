// Package paging reads the entities and entries of a store page by page.
package paging

import (
	"cmp"
	"context"
	"iter"
	"strconv"

	"github.com/troupe-go/troupe/internal/storage/storebase"
	"github.com/troupe-go/troupe/store/driver"
)

// Hashed reports whether an store.EntityKey ends in a hash, and so does not tell the ID.
func Hashed(key string) bool { return len(key) == storebase.EntityKeySize }

// ListIDs returns the IDs of the stored, undeleted entities among the first limit whose keys sort
// after the given one. It stops early at [driver.PageBytes]. next is the key to continue after, or empty at
// the end. For a hashed key without an [driver.IDResult] it returns the key.
func ListIDs(ctx context.Context, db driver.Journal, r driver.TypeID, after string, limit int) (ids []string, next string, err error) {
	page, err := db.Entities(ctx, r, after, limit)
	if err != nil {
		return nil, "", err
	}
	if len(page) == limit {
		next = page[limit-1].Key
	}
	var exact []driver.Result // of the next hashed keys
	size := 0
	for i, e := range page {
		id := e.Key
		switch {
		case e.Deleted:
			continue
		case Hashed(id):
			if len(exact) == 0 {
				if exact, err = db.Results(ctx, r, idResults(page[i:])); err != nil {
					return nil, "", err
				}
			}
			id, exact = cmp.Or(string(exact[0].Data), id), exact[1:]
		case id[0] == '"':
			if unquoted, err := strconv.Unquote(id); err == nil {
				id = unquoted
			}
		}
		ids, size = append(ids, id), size+len(id)
		if size >= driver.PageBytes {
			return ids, e.Key, nil
		}
	}
	return ids, next, nil
}

// idResults addresses the next few exact IDs. One may have hundreds of kilobytes.
func idResults(page []driver.Listed) (commands []driver.ResultQuery) {
	const atOnce = 16
	for _, e := range page {
		if !e.Deleted && Hashed(e.Key) && len(commands) < atOnce {
			commands = append(commands, driver.ResultQuery{Entity: e.Key, Key: driver.IDResult})
		}
	}
	return commands
}

// Entries reads all entries of a shard in order of their keys, page by page. It
// ends with the first error.
func Entries(ctx context.Context, from driver.State, s driver.Shard) iter.Seq2[driver.Entry, error] {
	return func(yield func(driver.Entry, error) bool) {
		for after := ""; ; {
			page, err := from.List(ctx, s, after, driver.MaxPage)
			if err != nil {
				yield(driver.Entry{}, err)
				return
			}
			if len(page) == 0 {
				return
			}
			for _, e := range page {
				if !yield(e, nil) {
					return
				}
			}
			after = page[len(page)-1].Key
		}
	}
}
