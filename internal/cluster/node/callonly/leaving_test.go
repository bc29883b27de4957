package callonly_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/cluster/node/remote"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/troupetest"
	"github.com/troupe-go/troupe/wire"
)

// The last member leaves while it still has requests of a call-only node, and nobody can take them over.
// It gives them up, which the caller must not mistake for an answer of the entity.
func TestARequestThatTheLastMemberGivesUpIsNotAnswered(t *testing.T) {
	for range 10 { // the phase of the leave is random
		synctest.Test(t, leaveWithRequests)
	}
}

func leaveWithRequests(t *testing.T) {
	var handled sync.Map
	meters := entity.InMemory[int]("meter")
	record := entity.Method(meters, "record", func(_ *int, c entity.Ctx, _ int) (int, error) {
		handled.Store(c.ID(), true)
		return 0, nil
	})
	join := func(n *troupe.Node) (context.Context, error) {
		return entity.Join(t.Context(), n, entity.Sharding{Shards: 8}, meters)
	}
	s := &site{t: t, db: store.NewMemory()}
	s.Cluster = troupetest.New(t, 1, join, func(_ int, c *troupe.Config) { c.Store, c.Log = s.db, slog.New(slog.DiscardHandler) })
	caller := ok(troupe.Start(t.Context(), s.config()))
	t.Cleanup(caller.Kill)
	ctx := ok(join(caller))
	ok(record(ctx, meters.From(ctx), "first", 1))
	time.Sleep(10 * time.Millisecond) // the caller then learns late of the leave

	var work sync.WaitGroup
	work.Go(func() { ok(0, s.Restart(0)) })
	for i := range 100 {
		work.Go(func() {
			id := fmt.Sprint("sent-", i)
			err := record.Send(ctx, meters.From(ctx), id, 1)
			if _, wasHandled := handled.Load(id); err == nil && !wasHandled {
				t.Errorf("the send to %s has returned nil, although it was not handled", id)
			}
		})
		work.Go(func() {
			_, err := record(ctx, meters.From(ctx), fmt.Sprint("called-", i), 1)
			if entity.OutcomeOf(err) == entity.Rejected {
				t.Errorf("a call counts as rejected by its method: %v", err)
			}
			// A method may return this error to its own caller, whose request was not given up.
			if passedOn := wire.DecodeError(wire.AppendError(nil, err)); errors.Is(passedOn, remote.ErrGivenUp) {
				t.Errorf("the mark of %q would reach the next caller", err)
			}
		})
		time.Sleep(10 * time.Millisecond)
	}
	work.Wait()
}
