//go:build full || acceptance

package entity_test

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/basics/batch"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/troupetest"
)

// A distantStore commits each write on its own, as Cassandra does, and takes longer than a shared batch may.
type distantStore struct {
	store.Store
}

const distantCommit = 2 * time.Second

func (s distantStore) Commit(ctx context.Context, b driver.Batch) error {
	select {
	case <-time.After(distantCommit):
		return s.Store.Commit(ctx, b)
	case <-ctx.Done():
		return fmt.Errorf("%w: %w", store.ErrUnknown, ctx.Err())
	}
}

func (distantStore) Abandon(context.Context, driver.Batch) (applied bool, err error) {
	return false, nil
}

func TestSlowCommitsOfSeveralEntitiesRunSideBySide(t *testing.T) {
	many := slices.Repeat([]int{40}, 30) // the scheduler divides them among batches in different ways
	for _, entities := range append(many, 2, 8, 9) {
		synctest.Test(t, func(t *testing.T) {
			a := newApp(t, true)
			client := troupetest.New(t, 1, func(n *troupe.Node) (*entity.Client[counter], error) { return a.typ.Join(n) },
				func(_ int, c *troupe.Config) { c.Store = distantStore{a.db.Memory} }).App(0)
			call := func(prefix string, n int) time.Duration {
				began := time.Now()
				var calls sync.WaitGroup
				for i := range n {
					calls.Go(func() {
						ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
						defer cancel()
						_, err := a.add(ctx, client, fmt.Sprint(prefix, i), 1)
						equal(t, err, nil)
					})
				}
				calls.Wait()
				return time.Since(began)
			}
			alone := call("alone", 1)
			if together := call("together", entities); together > 5*alone/2 {
				t.Errorf("%d entities take %v, and one takes %v", entities, together, alone)
			}
		})
	}
}

// A perEntityStore is a distantStore that says how it commits, and whose reads are slow too.
type perEntityStore struct {
	distantStore
	batch.PerEntity
}

func (s perEntityStore) Load(ctx context.Context, r driver.TypeID, queries []driver.Query) ([]driver.History, error) {
	time.Sleep(time.Second)
	return s.Store.Load(ctx, r, queries)
}

func TestEntitiesOfAPerEntityStoreDoNotWaitForEachOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newApp(t, true)
		db := perEntityStore{distantStore: distantStore{a.db.Memory}}
		client := troupetest.New(t, 1, func(n *troupe.Node) (*entity.Client[counter], error) { return a.typ.Join(n) },
			func(_ int, c *troupe.Config) { c.Store = db }).App(0)
		longest := func(entities int) time.Duration {
			times := make([]time.Duration, entities)
			var calls sync.WaitGroup
			for i := range entities {
				calls.Go(func() {
					ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
					defer cancel()
					began := time.Now()
					_, err := a.add(ctx, client, fmt.Sprint(entities, "-", i), 1)
					equal(t, err, nil)
					times[i] = time.Since(began)
				})
				time.Sleep(7 * time.Millisecond)
			}
			calls.Wait()
			return slices.Max(times).Truncate(100 * time.Millisecond)
		}
		longest(2) // the first attempts time out
		for _, entities := range []int{1, 8, 64} {
			cold := longest(entities)
			warm := longest(entities)
			if cold != time.Second+distantCommit || warm != distantCommit {
				t.Errorf("%d entities: calls take up to %v with a load and %v without, want 3s and 2s", entities, cold, warm)
			}
		}
	})
}
