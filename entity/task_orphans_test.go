//go:build full || acceptance

package entity_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/troupetest"
)

// lateTasks commits only the type "person" before a time.
type lateTasks struct {
	*store.Memory
	until time.Time
}

func (s lateTasks) Commit(ctx context.Context, b driver.Batch) error {
	if b.TypeID().Type != "person" && time.Now().Before(s.until) {
		return store.ErrUnknown
	}
	return s.Memory.Commit(ctx, b)
}

func TestErasureCancelsADeletedEntitysTaskWhoseStartIsPending(t *testing.T) {
	people, mail := entity.Stored[int]("person"), entity.NewTask[int64, int]("mail")
	mailed := entity.Method(people, "mailed", func(*int, entity.Ctx, entity.Result[int]) (int, error) { return 0, nil })
	greet := entity.Method(people, "greet", func(n *int, c entity.Ctx, letters int64) (entity.TaskID, error) {
		*n++
		return entity.Start(c, mail, letters, mailed), nil
	})
	quit := entity.Method(people, "quit", func(_ *int, c entity.Ctx, _ int) (int, error) {
		c.Delete()
		return 0, nil
	})
	synctest.Test(t, func(t *testing.T) {
		var sent atomic.Int64
		db := lateTasks{store.NewMemory(), time.Now().Add(time.Minute)}
		send := func(ctx context.Context, letters int64) (int, error) {
			if time.Now().Before(db.until) { // the first attempt may begin before its start is handled
				return 0, errors.New("the provider is down")
			}
			select {
			case <-time.After(5 * time.Second):
				sent.Add(letters)
			case <-ctx.Done():
			}
			return int(letters), ctx.Err()
		}
		ctx := troupetest.New(t, 1, func(n *troupe.Node) (context.Context, error) {
			return entity.Join(t.Context(), n, entity.Sharding{Shards: 1}, people, mail.Using(send))
		}, func(_ int, c *troupe.Config) { c.Store = db }).App(0)
		client := people.From(ctx)
		ok(greet(ctx, client, "ann", 1))
		ok(greet(ctx, client, "bob", 10))
		ok(quit(ctx, client, "ann", 0))
		equal(t, errors.Is(client.Erase(ctx, "ann"), deliver.ErrPending), true)
		time.Sleep(5 * time.Minute)
		equal(t, sent.Load(), 10)
		equal(t, client.Erase(ctx, "ann"), nil)
	})
}
