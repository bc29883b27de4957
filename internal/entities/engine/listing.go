package engine

import (
	"context"
	"fmt"
	"iter"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/troupe-go/troupe/internal/basics/sorting"
	"github.com/troupe-go/troupe/internal/storage/paging"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

// idTTL keeps the exact ID of an entity until that is purged.
const idTTL = 200 * 365 * 24 * time.Hour

// IDs is persist.Journal.IDs for the IDs with a prefix.
func (j *Journal) IDs(ctx context.Context, prefix, after string) iter.Seq2[string, error] {
	return func(yield func(string, error) bool) {
		cursor, err := j.cursor(ctx, after)
		if err == nil {
			err = ScanIDs(ctx, j.node.Store(), j.ring, prefix, cursor, yield)
		}
		if err != nil {
			yield("", fmt.Errorf("list %s: %w", j.ring.Type, err))
		}
	}
}

// ScanIDs yields the IDs with a prefix whose keys follow cursor. The type need not be open.
func ScanIDs(ctx context.Context, db store.Store, r driver.TypeID, prefix, cursor string, yield func(string, error) bool) (err error) {
	for _, keys := range keyRanges(prefix) {
		key, limit := max(cursor, keys.before()), keys.firstPage()
		for more := keys.continuesAfter(key); more; more = key != "" && keys.continuesAfter(key) {
			var ids []string
			ids, key, err = listIDs(ctx, db, r, key, limit)
			if err != nil {
				return err
			}
			for _, id := range ids {
				if !strings.HasPrefix(id, prefix) || !keys.has(id) {
					continue
				}
				if !yield(id, nil) {
					return nil
				}
			}
			limit = min(8*limit, driver.MaxPage)
		}
	}
	return nil
}

// A keyRange has the entity keys that begin with it.
type keyRange string

// keyRanges returns, in order, disjoint ranges that have the keys of all IDs with a prefix: the
// ordinary ones and the quoted ones. They may have others too.
func keyRanges(prefix string) []keyRange {
	const unhashed = 400 // so many bytes of a long key are not replaced by its hash
	text := prefix[:min(len(prefix), unhashed)]
	for !utf8.ValidString(text) { // an ID may complete the last character
		text = text[:len(text)-1]
	}
	if text == "" {
		return []keyRange{""}
	}
	quoted := strconv.QuoteToASCII(text)
	ranges := []keyRange{keyRange(quoted[:min(len(quoted)-1, unhashed)])}
	if store.EntityKey(text) == text {
		ranges = append(ranges, keyRange(text))
	}
	sorting.Ascending(ranges)
	return ranges
}

// before returns a valid key shortly before the range, because a listing starts after a key.
func (r keyRange) before() string {
	last, size := utf8.DecodeLastRuneInString(string(r))
	rest := string(r[:len(r)-size])
	if size == 0 || last == 1 || !utf8.ValidRune(last-1) {
		return rest
	}
	return rest + string(last-1) + string(utf8.MaxRune)
}

// firstPage is small for a prefix, since most of a full page would lie beyond it.
func (r keyRange) firstPage() int {
	if r == "" {
		return driver.MaxPage
	}
	return 16
}

func (r keyRange) continuesAfter(key string) bool {
	return key < string(r) || strings.HasPrefix(key, string(r))
}

func (r keyRange) has(id string) bool {
	return r == "" || strings.HasPrefix(store.EntityKey(id), string(r))
}

func listIDs(ctx context.Context, db store.Store, r driver.TypeID, after string, limit int) (ids []string, next string, err error) {
	ctx, cancel := context.WithTimeout(ctx, storeTimeout)
	defer cancel()
	return paging.ListIDs(ctx, db, r, after, limit)
}

// cursor returns the key of a listed ID. That is the ID itself where the listing knew only the key.
func (j *Journal) cursor(ctx context.Context, id string) (key string, err error) {
	if id == "" {
		return "", nil
	}
	key = store.EntityKey(id)
	if !paging.Hashed(id) || driver.CheckEntities(j.ring, id, 1) != nil {
		return key, nil
	}
	ctx, cancel := context.WithTimeout(ctx, storeTimeout)
	defer cancel()
	found, err := j.db.Load(ctx, j.ring, []driver.Query{{Entity: id, Limit: 1}})
	if err == nil && found[0].Head > 0 {
		key = id
	}
	return key, err
}

// exactID returns the result that lets a listing find the ID of a new entity with a hashed key.
func (s *stream) exactID(id string) []driver.Result {
	if !paging.Hashed(s.entity) || store.EntityKey(id) != s.entity { // RecoverAs may be given another ID
		return nil
	}
	if len(id) > driver.MaxValue {
		return nil
	}
	return []driver.Result{{Key: driver.IDResult, Data: []byte(id), TTL: idTTL}}
}
