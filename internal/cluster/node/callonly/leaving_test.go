package callonly_test

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/testing/tier"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/troupetest"
)

// A send can reach the forwarding member just before that member ends, when it has already given its unacknowledged
// messages to others. The sender must not take the member's end for an answer, nor repeat a message that was passed on.
func TestASendThroughALeavingMemberIsHandledOnce(t *testing.T) {
	tier.Need(t, tier.Full)
	synctest.Test(t, func(t *testing.T) {
		var handled sync.Map
		meters := entity.InMemory[int]("meter")
		record := entity.Method(meters, "record", func(_ *int, c entity.Ctx, _ int) (int, error) {
			time.Sleep(3 * time.Second)
			if _, again := handled.Swap(c.ID(), true); again {
				t.Errorf("the message to %s was handled twice", c.ID())
			}
			return 0, nil
		})
		join := func(n *troupe.Node) (context.Context, error) {
			return entity.Join(t.Context(), n, entity.Sharding{Shards: 8}, meters)
		}
		s := &site{t: t, db: store.NewMemory()}
		s.Cluster = troupetest.New(t, 3, join, func(_ int, c *troupe.Config) { c.Store, c.Log = s.db, slog.New(slog.DiscardHandler) })
		sender := ok(troupe.Start(t.Context(), s.config()))
		t.Cleanup(sender.Kill)
		ctx := ok(join(sender))
		send := func(id string) {
			err := record.Send(ctx, meters.From(ctx), id, 1)
			if _, wasHandled := handled.Load(id); err != nil || !wasHandled {
				t.Errorf("the send to %s has returned %v; handled by then: %v", id, err, wasHandled)
			}
		}

		for round := range 30 {
			send(fmt.Sprint("first-", round)) // chooses the forwarding member
			leaver := round % s.Size()
			// The slow link makes the sender learn late of the leave, and keeps its messages in flight.
			s.Network().Delay(sender.ID().Address, s.Address(leaver), 700*time.Millisecond)
			var work sync.WaitGroup
			work.Go(func() { ok(0, s.Restart(leaver)) })
			time.Sleep(100 * time.Millisecond)
			for i := range 100 {
				work.Go(func() { send(fmt.Sprintf("meter-%d-%d", round, i)) })
				time.Sleep(20 * time.Millisecond)
			}
			work.Wait()
			s.Network().Delay(sender.ID().Address, s.Address(leaver), 0)
			time.Sleep(5 * time.Second)
		}
	})
}
