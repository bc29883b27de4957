//go:build full || acceptance

package e2e

import (
	"context"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/store/sqlite"
)

// An escapingStore changes only some keys, so an entity cannot notice it. It restores the keys that a load lists, or else
// tells the node not to ask for them.
type escapingStore struct {
	store.Store
	restoresLists bool
}

func (s escapingStore) Capabilities() driver.Capabilities {
	can := s.Store.Capabilities()
	can.ListsKeys = can.ListsKeys && s.restoresLists
	return can
}

var escape, unescape = strings.NewReplacer("@", "%40").Replace, strings.NewReplacer("%40", "@").Replace

func (s escapingStore) Commit(ctx context.Context, b driver.Batch) error {
	b.Writes = slices.Clone(b.Writes)
	for i := range b.Writes {
		w := &b.Writes[i]
		w.Results = slices.Clone(w.Results)
		for j := range w.Results {
			w.Results[j].Key = escape(w.Results[j].Key)
		}
	}
	return s.Store.Commit(ctx, b)
}

func (s escapingStore) Load(ctx context.Context, r driver.TypeID, queries []driver.Query) ([]driver.History, error) {
	queries = slices.Clone(queries)
	for i := range queries {
		queries[i].Key = escape(queries[i].Key)
	}
	found, err := s.Store.Load(ctx, r, queries)
	for _, h := range found {
		if h.List == nil || !s.restoresLists {
			continue
		}
		h.List.Asked = unescape(h.List.Asked)
		for i, key := range h.List.Keys {
			h.List.Keys[i] = unescape(key)
		}
	}
	return found, err
}

func (s escapingStore) Results(ctx context.Context, r driver.TypeID, ids []driver.ResultQuery) ([]driver.Result, error) {
	for i := range ids {
		ids[i].Key = escape(ids[i].Key)
	}
	return s.Store.Results(ctx, r, ids)
}

func (s escapingStore) ResultKeys(ctx context.Context, r driver.TypeID, id, after string, limit int) ([]string, error) {
	keys, err := s.Store.ResultKeys(ctx, r, id, after, limit)
	for i := range keys {
		keys[i] = unescape(keys[i])
	}
	return keys, err
}

func TestKeysAreRecognizedAfterARestartWithOrWithoutAWrapper(t *testing.T) {
	file, err := sqlite.Open(t.Context(), sqlite.Config{Path: filepath.Join(t.TempDir(), "db")})
	must(t, err)
	t.Cleanup(func() { file.Close() })
	memory, typ := store.NewMemory(), entity.Stored[int]("wallet")
	pay := entity.Method(typ, "pay", func(n *int, _ entity.Ctx, cents int) (int, error) { *n += cents; return *n, nil })
	for name, db := range map[string]store.Store{
		"memory": memory, "SQLite": file, "wrapped memory": escapingStore{memory, true}, "wrapped SQLite": escapingStore{file, true},
		"memory without lists": escapingStore{memory, false}, "SQLite without lists": escapingStore{file, false},
	} {
		for _, keys := range [][]string{{"bob", "ann@shop"}, {"ann@shop", "bob"}, {"bob", "ann@shop"}} {
			t.Run(name, func(t *testing.T) {
				wallets, err := typ.Join(startNode(t, db), entity.Sharding{Shards: 2})
				must(t, err)
				for _, key := range keys {
					if balance, err := pay(entity.WithKey(t.Context(), key), wallets, name, 1); err != nil || balance > 2 {
						t.Errorf("the payment of %s = %d, %v; want one of the first two", key, balance, err)
					}
				}
			})
		}
	}
}
