package entity_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/testing/tier"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/troupetest"
)

// A replayStore counts the events that are read.
type replayStore struct {
	*store.Memory
	read atomic.Int64
}

func (s *replayStore) Load(ctx context.Context, r driver.TypeID, queries []driver.Query) ([]driver.History, error) {
	found, err := s.Memory.Load(ctx, r, queries)
	for _, h := range found {
		s.read.Add(int64(len(h.Events)))
	}
	return found, err
}

// declinePayments fills a ledger with 900 events, and then mixes accepted and declined payments. add returns the balance.
func declinePayments[S any](t *testing.T, add func(*S, int) int, inTransaction bool, options ...entity.Option) (eventsRead int64) {
	typ := entity.EventSourced("ledger", func(s *S, e any) { add(s, e.(int)) }, append(options, entity.Event[int]("added"))...)
	pay := entity.Method(typ, "pay", func(s *S, c entity.Ctx, cents int) (int, error) {
		c.Emit(cents)
		if add(s, 0) < 0 {
			c.Delete()
			return 0, ErrFunds
		}
		return add(s, 0), nil
	})
	payTwice := entity.Transaction(typ, "pay-twice", func(_ *S, c entity.Ctx, cents int) (int, error) {
		before, _ := pay(c, typ.On(c), "a", 7)
		_, err := pay(c, typ.On(c), "a", cents)
		if after, _ := pay(c, typ.On(c), "a", 0); after != before {
			t.Errorf("a failed call has changed the balance from %d to %d", before, after)
		}
		return 0, err
	})
	db := &replayStore{Memory: store.NewMemory()}
	ledgers := troupetest.New(t, 1, func(n *troupe.Node) (*entity.Client[S], error) { return typ.Join(n) },
		func(_ int, c *troupe.Config) { c.Store = db }).App(0)
	decline, id := pay, "a"
	if inTransaction {
		decline, id = payTwice, "b"
	}
	for want := 1; want <= 1100; want++ { // beyond a snapshot
		equal(t, ok(pay(t.Context(), ledgers, "a", 1)), want)
		if want >= 900 && want%2 == 0 {
			_, err := decline(t.Context(), ledgers, id, -5000)
			equal(t, errors.Is(err, ErrFunds), true)
		}
	}
	return db.read.Load()
}

func TestAnUndoRestoresTheStateFromMemory(t *testing.T) {
	tier.Need(t, tier.Full)
	plain := func(n *int, cents int) int {
		*n += cents
		return *n
	}
	type aliased struct{ Written, Read *int }
	type lossy struct {
		Name string
		Sum  int `cbor:"-"`
	}
	bubble(t, "in transactions", func(t *testing.T) { equal(t, declinePayments(t, plain, true), 0) })
	bubble(t, "in methods", func(t *testing.T) { equal(t, declinePayments(t, plain, false), 900) })
	bubble(t, "without snapshots", func(t *testing.T) { equal(t, declinePayments(t, plain, true, entity.SnapshotEvery(-1)), 900) })
	bubble(t, "with a field that its codec drops", func(t *testing.T) {
		equal(t, declinePayments(t, func(s *lossy, cents int) int { return plain(&s.Sum, cents) }, true, entity.SnapshotEvery(5000)), 900)
	})
	bubble(t, "with two pointers to one value", func(t *testing.T) {
		equal(t, declinePayments(t, func(s *aliased, cents int) int {
			if s.Written == nil {
				s.Written = new(int)
				s.Read = s.Written
			}
			*s.Written += cents
			return *s.Read
		}, true, entity.SnapshotEvery(5000)), 900)
	})
}
