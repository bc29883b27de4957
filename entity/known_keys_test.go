//go:build full || acceptance

package entity_test

import (
	"context"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/basics/extension"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/troupetest"
)

// A renamingStore counts reads. It changes every key of a result, and does not restore those that a load lists.
type renamingStore struct {
	*store.Memory
	suffix      string
	encodes     bool // what follows "key:"
	reads, gets atomic.Int64
}

func (s *renamingStore) rename(key string) string {
	if before, own, found := strings.Cut(key, "key:"); found && s.encodes {
		return before + "key:" + hex.EncodeToString([]byte(own))
	}
	return key + s.suffix
}

func (s *renamingStore) restore(key string) string {
	if encoded, found := strings.CutPrefix(key, "key:"); found && s.encodes {
		own, _ := hex.DecodeString(encoded)
		return "key:" + string(own)
	}
	return strings.TrimSuffix(key, s.suffix)
}

func (s *renamingStore) Commit(ctx context.Context, b driver.Batch) error {
	b.Writes = slices.Clone(b.Writes)
	for i := range b.Writes {
		w := &b.Writes[i]
		w.Results = slices.Clone(w.Results)
		for j := range w.Results {
			w.Results[j].Key = s.rename(w.Results[j].Key)
		}
	}
	return s.Memory.Commit(ctx, b)
}

func (s *renamingStore) Load(ctx context.Context, r driver.TypeID, queries []driver.Query) ([]driver.History, error) {
	queries = slices.Clone(queries)
	for i := range queries {
		if queries[i].Key != "" {
			queries[i].Key = s.rename(queries[i].Key)
		}
	}
	return s.Memory.Load(ctx, r, queries)
}

func (s *renamingStore) Results(ctx context.Context, r driver.TypeID, ids []driver.ResultQuery) ([]driver.Result, error) {
	s.reads.Add(1)
	ids = slices.Clone(ids)
	for i := range ids {
		ids[i].Key = s.rename(ids[i].Key)
	}
	return s.Memory.Results(ctx, r, ids)
}

func (s *renamingStore) ResultKeys(ctx context.Context, r driver.TypeID, id, after string, limit int) ([]string, error) {
	s.reads.Add(1)
	keys, err := s.Memory.ResultKeys(ctx, r, id, after, limit)
	for i := range keys {
		keys[i] = s.restore(keys[i])
	}
	return keys, err
}

func (s *renamingStore) Get(ctx context.Context, shard driver.Shard, key string) (driver.Entry, error) {
	s.gets.Add(1)
	return s.Memory.Get(ctx, shard, key)
}

func TestAnEntityLearnsItsKeysWhenItLoads(t *testing.T) {
	for _, suffix := range []string{"", "@tenant"} {
		bubble(t, "suffix "+suffix, func(t *testing.T) {
			db, typ := &renamingStore{Memory: store.NewMemory(), suffix: suffix}, entity.Stored[int]("wallet")
			pay := entity.Method(typ, "pay", func(n *int, _ entity.Ctx, cents int) (int, error) { *n += cents; return *n, nil })
			wallets := troupetest.New(t, 1, func(n *troupe.Node) (*entity.Client[int], error) {
				return typ.Join(n, entity.Sharding{Shards: 2, Idle: 5 * time.Second})
			}, func(_ int, c *troupe.Config) { c.Store = db }).App(0)
			for stored, reads := range map[int]int64{0: 0, 1: 0, 31: 0, 32: 1, 60: 1} { // a load lists fewer than 32 keys
				for _, loadedByKey := range []bool{true, false} {
					id := fmt.Sprint(stored, loadedByKey)
					payAll := func(from, to int) {
						for i := from; i < to; i++ {
							equal(t, fmt.Sprint(pay(entity.WithKey(t.Context(), fmt.Sprint(i)), wallets, id, 1)), fmt.Sprint(i+1, nil))
						}
					}
					payAll(0, stored)
					time.Sleep(15 * time.Second)
					if !loadedByKey {
						equal(t, fmt.Sprint(pay(t.Context(), wallets, id, 0)), fmt.Sprint(stored, nil))
					}
					db.reads.Store(0)
					payAll(stored, stored+10)
					if suffix == "" {
						equal(t, db.reads.Load(), reads)
					}
					payAll(0, stored+10) // each gets its first reply
				}
			}
		})
	}
}

// walletOn returns a function that pays into one wallet, which is unloaded after 5 s without a call.
func walletOn(t *testing.T, db *renamingStore) func(ctx context.Context, cents int) (balance int) {
	typ := entity.Stored[int]("wallet")
	pay := entity.Method(typ, "pay", func(n *int, _ entity.Ctx, cents int) (int, error) { *n += cents; return *n, nil })
	wallets := troupetest.New(t, 1, func(n *troupe.Node) (*entity.Client[int], error) {
		return typ.Join(n, entity.Sharding{Shards: 2, Idle: 5 * time.Second})
	}, func(_ int, c *troupe.Config) { c.Store = db }).App(0)
	return func(ctx context.Context, cents int) int {
		balance, err := pay(ctx, wallets, "a", cents)
		equal(t, err, nil)
		return balance
	}
}

func TestAWrapperThatEncodesKeysRepeatsNoCommand(t *testing.T) {
	bubble(t, "loaded by a call without a key", func(t *testing.T) {
		db, keyed := &renamingStore{Memory: store.NewMemory(), encodes: true}, entity.WithKey(t.Context(), "order-1")
		pay := walletOn(t, db)
		for range 2 {
			pay(t.Context(), 0)
			equal(t, pay(keyed, 1), 1)
			time.Sleep(15 * time.Second)
		}
	})
}

// A gateway's call looks up its key with and without quotes, and the entity may read all its keys in between.
func TestAnEntityKnowsBothSpellingsOfAKey(t *testing.T) {
	bubble(t, "too many keys for a load", func(t *testing.T) {
		pay := walletOn(t, &renamingStore{Memory: store.NewMemory()})
		for i := range 40 {
			pay(entity.WithKey(t.Context(), fmt.Sprint(i)), 1)
		}
		time.Sleep(15 * time.Second)
		quoted := entity.WithKey(t.Context(), `"order-1"`)
		equal(t, pay(context.WithValue(quoted, extension.HTTPKey{}, true), 1), 41)
		equal(t, pay(quoted, 1), 41)
	})
}

func TestFindReadsItsIndexRecordWithItsPage(t *testing.T) {
	bubble(t, "one request", func(t *testing.T) {
		db, typ := &renamingStore{Memory: store.NewMemory()}, entity.Stored[int]("wallet")
		set := entity.Method(typ, "set", func(n *int, _ entity.Ctx, cents int) (int, error) { *n = cents; return cents, nil })
		byCents := entity.NewIndex(typ, "cents", func(n *int) ([]entity.IndexKey, int) { return []entity.IndexKey{{*n}}, *n })
		wallets := troupetest.New(t, 1, func(n *troupe.Node) (*entity.Client[int], error) {
			return typ.Join(n, entity.Sharding{Shards: 2})
		}, func(_ int, c *troupe.Config) { c.Store = db }).App(0)
		time.Sleep(10*time.Second + time.Millisecond)
		for i := range 20 {
			equal(t, fmt.Sprint(set(t.Context(), wallets, fmt.Sprint(i), i+1)), fmt.Sprint(i+1, nil))
			found, before := 0, db.gets.Load()
			for _, err := range byCents.Find(t.Context(), wallets, entity.IndexQuery{}) {
				equal(t, err, nil)
				found++
			}
			equal(t, found, i+1)
			equal(t, db.gets.Load() > before, i == 0)
		}
	})
}
