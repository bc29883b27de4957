package persist

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"time"

	"github.com/troupe-go/troupe/internal/inbox"
	"github.com/troupe-go/troupe/store"
)

// idTTL keeps the exact ID of an entity until that is purged.
const idTTL = 200 * 365 * 24 * time.Hour

// IDs yields the IDs of the stored, undeleted entities that follow after, in the order of their
// [store.EntityKey]. An empty after starts at the first. It ends after an error.
func (j *Journal[S]) IDs(ctx context.Context, after string) iter.Seq2[string, error] {
	return func(yield func(string, error) bool) {
		key, err := j.cursor(ctx, after)
		for more := true; more && err == nil; more = key != "" {
			var ids []string
			ids, key, err = j.listIDs(ctx, key)
			for _, id := range ids {
				if !yield(id, nil) {
					return
				}
			}
		}
		if errors.Is(err, store.ErrNoListing) {
			err = inbox.WithRemedy(err)
		}
		if err != nil {
			yield("", fmt.Errorf("list %s: %w", j.ring.Type, err))
		}
	}
}

func (b *backend) listIDs(ctx context.Context, after string) (ids []string, next string, err error) {
	ctx, cancel := context.WithTimeout(ctx, storeTimeout)
	defer cancel()
	return store.ListIDs(ctx, b.node.Store(), b.ring, after, store.MaxPage)
}

// cursor returns the key of a listed ID. That is the ID itself where the listing knew only the key.
func (b *backend) cursor(ctx context.Context, id string) (key string, err error) {
	if id == "" {
		return "", nil
	}
	key = store.EntityKey(id)
	if !store.Hashed(id) || store.CheckEntities(b.ring, id, 1) != nil {
		return key, nil
	}
	ctx, cancel := context.WithTimeout(ctx, storeTimeout)
	defer cancel()
	found, err := b.db.Load(ctx, b.ring, []store.Query{{Entity: id, Limit: 1}})
	if err == nil && found[0].Head > 0 {
		key = id
	}
	return key, err
}

// exactID returns the result that lets a listing find the ID of a new entity with a hashed key.
func (s *stream) exactID(id string) []store.Result {
	if !store.Hashed(s.entity) || store.EntityKey(id) != s.entity { // RecoverAs may be given another ID
		return nil
	}
	if _, lists := s.db.(store.Lister); !lists || len(id) > store.MaxValue {
		return nil
	}
	return []store.Result{{Key: store.IDResult, Data: []byte(id), TTL: idTTL}}
}
