//go:build full || acceptance

package overload

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
)

// In these tests, good work gets done beside or after something that fails, hangs or floods.

func (s *service) deposits(ids int) request {
	return func(ctx context.Context) error { return errOf(s.deposit(ctx, s.App(0).wallets, anyOf(ids), 1)) }
}

func TestMethodsThatHangOrPanicKeepNoPlace(t *testing.T) {
	run(t, func(_ *testing.T, s *service) {
		crash := entity.Method(s.wallets, "crash", func(*Wallet, entity.Ctx, none) (none, error) { panic("a bug") })
		s.start(1).open()
		s.db.slowdown.Store(6)
		to := s.App(0).wallets
		s.crowd(30, 20*sec, func(ctx context.Context) error { return errOf(s.slow(ctx, to, anyOf(everybody), 60_000)) })
		s.crowd(30, 20*sec, func(ctx context.Context) error { return errOf(crash(ctx, to, anyOf(everybody), none{})) })
		s.crowd(300, 2*sec, s.deposits(everybody)).wantRate(10, 20, 130)
	})
}

func TestAnOverloadedTypeLeavesTheDatabaseToOthers(t *testing.T) {
	run(t, func(_ *testing.T, s *service) {
		carts := entity.Stored[int]("cart")
		add := entity.Method(carts, "add", func(n *int, _ entity.Ctx, _ none) (int, error) { *n++; return *n, nil })
		var to *entity.Client[int]
		s.more = func(n *troupe.Node, _ *instance) (err error) { to, err = carts.Join(n); return err }
		s.start(1).open()
		s.db.slowdown.Store(6)
		s.crowd(900, 2*sec, s.deposits(everybody))
		s.crowd(10, 2*sec, func(ctx context.Context) error { return errOf(add(ctx, to, anyOf(everybody), none{})) }).wantServed(0, 12, 99, 500*ms)
	})
}

func TestSendsThatFillTheDatabaseDoNotStarveCalls(t *testing.T) {
	run(t, func(_ *testing.T, s *service) {
		s.start(1).open()
		s.db.slowdown.Store(6)
		s.crowd(600, sec, func(ctx context.Context) error { return s.deposit.Tell(ctx, s.App(0).wallets, anyOf(200), 1) })
		callers := s.crowd(20, 10*sec, s.deposits(everybody))
		callers.wantServed(5, 15, 99, 5*sec)
		callers.rate.Store(40) // still below a quarter of what the database commits
		callers.wantServed(40, 45, 99, 5*sec)
	})
}

func TestAnOutageIsNamedAndLeavesNoLimit(t *testing.T) {
	run(t, func(t *testing.T, s *service) {
		s.start(1).open()
		k := s.crowd(200, 2*sec, s.deposits(2000))
		s.at(5)
		s.db.down.Store(true)
		s.at(35)
		if waits := s.Node(0).Why().Waits; len(waits) == 0 || !strings.Contains(fmt.Sprint(waits[0]), "connection refused") {
			t.Errorf("/why does not begin with the outage: %v", waits)
		}
		s.db.down.Store(false)
		k.wantServed(42, 45, 100, 200*ms)
		k.rate.Store(0)
		s.open()
		s.each(3000, 3000, func(int) error { return s.deposits(everybody)(t.Context()) })
		s.wantRequests(0, 3*sec)
	})
}

func TestMissingEntitiesDoNotStayInMemory(t *testing.T) {
	run(t, func(t *testing.T, s *service) {
		carts := entity.Stored[int]("cart")
		add := entity.Method(carts, "add", func(n *int, _ entity.Ctx, _ none) (int, error) { *n++; return *n, nil }).Creates()
		size := entity.View(carts, "size", func(n *int, _ none) (int, error) { return *n, nil })
		var to *entity.Client[int]
		s.more = func(n *troupe.Node, _ *instance) (err error) { to, err = carts.Join(n); return err }
		s.start(1).open()
		for i := range 100 {
			if _, err := size(t.Context(), to, nth(i), none{}); !errors.Is(err, entity.ErrNotFound) {
				t.Fatal(err)
			}
		}
		s.each(3, 1, func(i int) error { return errOf(add(t.Context(), to, nth(i), none{})) })
		time.Sleep(6 * sec)
		if n := to.Region().Stats().Entities(); n != 3 {
			t.Errorf("%d entities are in memory, want the 3 that exist", n)
		}
	})
}

func TestLimitBytesBoundsTheStatesInMemory(t *testing.T) {
	for _, sourced := range []bool{false, true} {
		run(t, func(t *testing.T, s *service) {
			d, limit := newDocuments(sourced), entity.Sharding{LimitBytes: 4 << 20}
			s.more = func(n *troupe.Node, _ *instance) (err error) { d.client, err = d.typ.Join(n, limit); return err }
			s.start(1).open()
			for _, use := range []func(int) error{d.write, d.read} {
				s.each(50, 1, use)
				time.Sleep(sec)
				if n := d.client.Region().Stats().Entities(); n < 5 || n > 11 {
					t.Errorf("event-sourced %t: %d entities of about 400 KB are within 4 MiB", sourced, n)
				}
			}
			if _, err := entity.InMemory[int]("room").Join(s.Node(0), limit); !errors.Is(err, entity.ErrNotDurable) {
				t.Errorf("an in-memory type with LimitBytes: %v", err)
			}
		})
	}
}
