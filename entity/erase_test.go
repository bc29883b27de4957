package entity_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/troupetest"
)

func TestAKeyedErasureStartsNoTimer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		devices, db := entity.Stored[int]("device"), store.NewMemory()
		poll := entity.Method(devices, "poll", func(polls *int, _ entity.Ctx, n int) (int, error) {
			*polls += n
			return *polls, nil
		})
		entity.OnActivate(devices, func(_ *int, c entity.Ctx) (func(), error) {
			poll.After(c, "poll", time.Second, 1)
			return func() {}, nil
		})
		join := func(n *troupe.Node) (context.Context, error) {
			return entity.Join(t.Context(), n, entity.Sharding{Shards: 2}, devices)
		}
		ctx := troupetest.New(t, 1, join, func(_ int, c *troupe.Config) { c.Store = db }).App(0)
		expect := func(when string, want int) {
			time.Sleep(5 * time.Second)
			if got, err := poll(ctx, devices.From(ctx), "a", 0); got != want || err != nil {
				t.Errorf("%s: got %d polls and %v, want %d", when, got, err, want)
			}
		}
		for _, key := range []string{"of a missing device", "of an active device"} {
			if err := devices.From(ctx).Erase(entity.WithKey(ctx, key), "a"); err != nil {
				t.Fatal(err)
			}
			expect("after the erasure "+key, 0)
			expect("after the next call", 1)
		}
	})
}
