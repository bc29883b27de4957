//go:build full || acceptance

package entity_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/shard"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/storetest"
	"github.com/troupe-go/troupe/troupetest"
)

// A host without its ring lease cannot know whether another node has handled the messages that were waiting for it.
func TestAMessageThatOutlastsARingLeaseIsCheckedAsARepeat(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, typ := t.Context(), entity.Stored[int]("sum")
		add := entity.Method(typ, "add", func(sum *int, c entity.Ctx, n int) (int, error) {
			if _, repeat, remote := shard.InHand(c); n == 10 && !repeat {
				t.Errorf("the waiting message runs unchecked (remote: %v)", remote)
			}
			*sum += n
			return *sum, nil
		})
		block := entity.Method(typ, "block", func(_ *int, c entity.Ctx, until time.Time) (int, error) {
			select {
			case <-c.Done():
			case <-time.After(time.Until(until)):
			}
			return 0, nil
		})
		db := store.NewMemory()
		stores := []*storetest.Faulty{storetest.NewFaulty(db), storetest.NewFaulty(db)}
		join := func(n *troupe.Node) (*entity.Client[int], error) {
			return typ.Join(n, entity.Sharding{Shards: 1, Ring: new(shard.Ring)})
		}
		cluster := troupetest.New(t, 2, join, func(i int, c *troupe.Config) { c.Store = stores[i] })
		time.Sleep(time.Minute)
		ok(add(ctx, cluster.App(0), "a", 1))
		host := cluster.Index(cluster.App(0).Region().Why(ctx, "a").Home)
		other := cluster.App(1 - host).WithTimeout(time.Minute)
		equal(t, block.Tell(ctx, other, "a", time.Now().Add(5*time.Second)), nil)
		equal(t, add.Tell(ctx, other, "a", 10), nil)
		time.Sleep(100 * time.Millisecond)

		for _, s := range stores {
			s.Set(storetest.LoseRequest)
		}
		time.Sleep(8 * time.Second)
		stores[host].Set(storetest.None)
		equal(t, ok(add(ctx, other, "a", 100)), 111)
		stores[1-host].Set(storetest.None)
	})
}
