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
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/troupetest"
)

// callerOf starts a cluster that hosts a type, and returns the client of a call-only node.
func callerOf(t *testing.T, nodes int, db store.Store, typ *entity.Type[int]) (*site, *entity.Client[int]) {
	join := func(n *troupe.Node) (context.Context, error) {
		return entity.Join(t.Context(), n, entity.Sharding{}, typ)
	}
	s := &site{t: t, db: db}
	s.Cluster = troupetest.New(t, nodes, join, func(_ int, c *troupe.Config) { c.Store, c.Log = db, slog.New(slog.DiscardHandler) })
	caller := ok(troupe.Start(t.Context(), s.config()))
	t.Cleanup(caller.Kill)
	return s, typ.From(ok(join(caller)))
}

// The forwarding member gives these sends up while their methods run. If they failed, a job would repeat them.
func TestSendsThatCommitWhileAllMembersLeaveSucceed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const nodes, sends = 3, 30
		ledgers := entity.Stored[int]("ledger")
		deposit := entity.Method(ledgers, "deposit", func(sum *int, c entity.Ctx, n int) (int, error) {
			time.Sleep(3 * time.Second)
			return increase(sum, c, n)
		})
		total := entity.View(ledgers, "total", func(sum *int, _ int) (int, error) { return *sum, nil })
		s, to := callerOf(t, nodes, store.NewMemory(), ledgers)
		time.Sleep(25 * time.Second) // the cluster is idle, and no shard has had a request yet
		var work sync.WaitGroup
		for i := range sends {
			work.Go(func() { equal(t, "the error of a send", deposit.Tell(t.Context(), to, fmt.Sprint(i), 1), nil) })
		}
		time.Sleep(100 * time.Millisecond)
		for i := range nodes {
			work.Go(func() { ok(0, s.Leave(i)) })
		}
		work.Wait()
		ok(0, s.Restart(0))
		for i := range sends {
			equal(t, "the total", ok(total(t.Context(), ledgers.From(s.App(0)), fmt.Sprint(i), 0)), 1)
		}
	})
}

// A refusingStore finds every write too large.
type refusingStore struct{ *store.Memory }

func (refusingStore) Commit(_ context.Context, b driver.Batch) error {
	refusals := driver.Refusals{}
	for i := range b.Writes {
		refusals[i] = fmt.Errorf("%w: the write is too large", store.ErrBadArgument)
	}
	return refusals
}

// A repeat of this call would be refused again, so its outcome must not invite one.
func TestACallWhoseCommitIsRefusedIsRejected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ledgers := entity.Stored[int]("ledger")
		deposit := entity.Method(ledgers, "deposit", increase)
		_, to := callerOf(t, 1, refusingStore{store.NewMemory()}, ledgers)
		_, err := deposit(t.Context(), to, "large", 1)
		if !errors.Is(err, store.ErrBadArgument) || entity.OutcomeOf(err) != entity.Rejected {
			t.Errorf("got %v (%v); want the store's refusal as a rejection", err, entity.OutcomeOf(err))
		}
	})
}
