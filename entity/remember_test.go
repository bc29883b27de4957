//go:build full || acceptance

package entity_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/troupetest"
)

func TestDeletedEntitiesAreNotRemembered(t *testing.T) {
	for _, how := range []string{"call", "in memory", "durable send", "transaction", "erasure"} {
		t.Run(how, func(t *testing.T) { synctest.Test(t, func(t *testing.T) { deleteRemembered(t, how) }) })
	}
}

func TestMissingEntitiesAreNotRemembered(t *testing.T) {
	for name, beforeDeployment := range map[string]time.Duration{"later": 6 * time.Second, "at once": 0} {
		t.Run(name, func(t *testing.T) { synctest.Test(t, func(t *testing.T) { callMissing(t, beforeDeployment) }) })
	}
}

// loadedIDs is a store that records which entities are loaded.
type loadedIDs struct {
	*store.Memory
	ids sync.Map
}

func (l *loadedIDs) Load(ctx context.Context, r driver.TypeID, queries []driver.Query) ([]driver.History, error) {
	for _, q := range queries {
		l.ids.Store(q.Entity, true)
	}
	return l.Memory.Load(ctx, r, queries)
}

// callMissing gets ErrNotFound from 15 entities, and then creates two of those and a new one.
func callMissing(t *testing.T, beforeDeployment time.Duration) {
	typ := entity.Stored[int]("poller")
	add := entity.Method(typ, "add", func(n *int, _ entity.Ctx, by int) (int, error) { *n += by; return *n, nil }).Creates()
	linger := entity.Method(typ, "linger", func(*int, entity.Ctx, int) (int, error) { time.Sleep(3 * time.Second); return 0, nil }).Creates()
	value := entity.View(typ, "value", func(n *int, _ int) (int, error) { return *n, nil })
	db, ctx := &loadedIDs{Memory: store.NewMemory()}, t.Context()
	c := troupetest.New(t, 2, func(n *troupe.Node) (*entity.Client[int], error) {
		return typ.Join(n, entity.Sharding{Shards: 4, Remember: true})
	}, func(_ int, c *troupe.Config) { c.Store = db })
	check := func(_ int, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	deploy := func() {
		db.ids.Clear()
		check(0, errors.Join(c.Leave(0), c.Restart(0), c.Leave(1), c.Restart(1)))
		time.Sleep(2 * time.Minute)
	}
	time.Sleep(time.Minute) // rebalancing ends

	for range 2 { // it is busy when it would first be stopped
		check(linger(ctx, c.App(0), "16", 0))
	}
	for i := 1; i <= 15; i++ {
		if _, err := value(ctx, c.App(0), fmt.Sprint(i), 0); !errors.Is(err, entity.ErrNotFound) {
			t.Fatalf("entity %d: %v, want ErrNotFound", i, err)
		}
	}
	check(add(ctx, c.App(0), "2", 1))
	time.Sleep(beforeDeployment)
	check(add.CallDurable(ctx, c.App(0), "1", 1))
	check(add.CallDurable(ctx, c.App(0), "0", 1))
	if beforeDeployment == 0 { // the IDs are still stored, and are forgotten after their next start
		deploy()
	}
	deploy()
	for i := range 17 {
		if _, got := db.ids.Load(fmt.Sprint(i)); got != (i < 3) {
			t.Errorf("entity %d has started again: %v", i, got)
		}
	}
}

// deleteRemembered deletes 16 of 20 entities, and creates two of those again.
func deleteRemembered(t *testing.T, how string) {
	check := func(_ int, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	typ := entity.Stored[int]("poller")
	if how == "in memory" {
		typ = entity.InMemory[int]("poller")
	}
	var started sync.Map
	entity.OnActivate(typ, func(_ *int, c entity.Ctx) (func(), error) { started.Store(c.ID(), true); return func() {}, nil })
	begin := entity.Method(typ, "begin", func(n *int, _ entity.Ctx, _ int) (int, error) { *n++; return *n, nil })
	end := entity.Method(typ, "end", func(_ *int, c entity.Ctx, _ int) (int, error) { c.Delete(); return 0, nil })
	value := entity.View(typ, "value", func(n *int, _ int) (int, error) { return *n, nil })
	var beginOther, endOther entity.Op[int, string, int]
	if how == "transaction" {
		beginOther = entity.Transaction(typ, "beginOther", func(_ *int, c entity.Ctx, id string) (int, error) { return begin(c, typ.On(c), id, 0) })
		endOther = entity.Transaction(typ, "endOther", func(_ *int, c entity.Ctx, id string) (int, error) { return end(c, typ.On(c), id, 0) })
	}
	db, ctx := store.NewMemory(), t.Context()
	c := troupetest.New(t, 2, func(n *troupe.Node) (*entity.Client[int], error) {
		return typ.Join(n, entity.Sharding{Shards: 4, Remember: true})
	}, func(_ int, c *troupe.Config) { c.Store = db })
	for i := range 20 {
		check(begin(ctx, c.App(0), fmt.Sprint(i), 0))
	}
	sawDeletion := make(chan bool, 1)
	go func() {
		for u := range value.Watch(ctx, c.App(0), "4", 0, 0) {
			if u.Deleted {
				sawDeletion <- true
				return
			}
		}
	}()
	time.Sleep(time.Second)
	for i := 4; i < 20; i++ {
		id := fmt.Sprint(i)
		switch how {
		case "durable send":
			check(0, end.SendDurable(ctx, c.App(0), id, 0))
		case "transaction":
			check(endOther(ctx, c.App(0), "0", id))
		case "erasure":
			check(0, c.App(0).Erase(ctx, id))
		default:
			check(end(ctx, c.App(0), id, 0))
		}
	}
	time.Sleep(time.Second)
	if len(sawDeletion) == 0 {
		t.Error("a watch has missed the deletion")
	}
	switch how { // no watch has kept entity 5 running
	case "durable send":
		check(begin.CallDurable(ctx, c.App(0), "5", 0))
	case "transaction":
		check(beginOther(ctx, c.App(0), "0", "5"))
	default:
		check(begin(ctx, c.App(0), "5", 0))
	}
	check(begin(ctx, c.App(0), "4", 0))
	started.Clear()
	check(0, errors.Join(c.Leave(0), c.Restart(0), c.Leave(1), c.Restart(1)))
	time.Sleep(time.Minute)
	for i := range 20 {
		if _, got := started.Load(fmt.Sprint(i)); got != (i < 6) {
			t.Errorf("entity %d has started again: %v", i, got)
		}
	}
}
