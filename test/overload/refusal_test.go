package overload

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/internal/testing/tier"
	"github.com/troupe-go/troupe/persist"
	"github.com/troupe-go/troupe/shard"
	"github.com/troupe-go/troupe/wire"
)

// A witness numbers calls, and knows which have run and which were refused.
type witness struct {
	last         atomic.Int64
	ran, refused sync.Map
}

func (w *witness) method(_ *Wallet, c entity.Ctx, n int64) (none, error) {
	w.ran.Store(n, nil)
	return none{}, work(c, 20*ms)
}

func (w *witness) request(t *testing.T, call func(context.Context, int64) error) request {
	return func(ctx context.Context) error {
		n := w.last.Add(1)
		err := call(entity.WithKey(ctx, fmt.Sprint(n)), n)
		if errors.Is(err, entity.ErrOverloaded) {
			w.refused.Store(n, nil)
			if entity.OutcomeOf(err) != entity.NotHandled {
				t.Errorf("a refusal has the outcome %v: %v", entity.OutcomeOf(err), err)
			}
		}
		return err
	}
}

func (w *witness) check(t *testing.T) {
	t.Helper()
	refusals := 0
	for n := range w.refused.Range {
		refusals++
		if _, ran := w.ran.Load(n); ran {
			t.Fatalf("call %d was refused, and has run", n)
		}
	}
	if refusals < 100 {
		t.Errorf("only %d calls were refused", refusals)
	}
}

func TestARefusedCallNeverRunsThroughMovesAndCrashes(t *testing.T) {
	tier.Need(t, tier.Full)
	for name, wallets := range map[string]int{"mailboxes": 3, "loaded entities": 600, "cold entities": everybody} {
		t.Run(name, func(t *testing.T) {
			run(t, func(t *testing.T, s *service) {
				var w witness
				mark := entity.Method(s.wallets, "mark", w.method)
				s.sharding.Shards = 6
				s.start(3).open()
				s.db.slowdown.Store(8)
				k := s.crowd(300, 2*sec, w.request(t, func(ctx context.Context, n int64) error {
					return errOf(mark(ctx, s.App(0).wallets, anyOf(wallets), n))
				}))
				k.wantRate(14, 26, 85)
				for i := range 6 {
					if err := s.App(0).wallets.Region().Move(t.Context(), fmt.Sprint(i), s.Address(1+i%2)); err != nil {
						t.Error(err)
					}
				}
				time.Sleep(5 * sec)
				s.Kill(1)
				time.Sleep(5 * sec)
				k.rate.Store(0)
				time.Sleep(30 * sec)
				w.check(t)
				for _, node := range []int{0, 2} {
					if n := observe.Of(s.Node(node)).Meter("wallet").Admission.WaitingCalls.Load(); n != 0 {
						t.Errorf("node %d still counts %d waiting calls", node, n)
					}
				}
			})
		})
	}
}

func TestAnOverloadedInMemoryEntityStaysUseful(t *testing.T) {
	tier.Need(t, tier.Full)
	run(t, func(t *testing.T, s *service) {
		var w witness
		var to *entity.Client[Wallet]
		rooms := entity.InMemory[Wallet]("room")
		mark := entity.Method(rooms, "mark", w.method)
		s.more = func(n *troupe.Node, _ *instance) (err error) { to, err = rooms.Join(n); return err }
		s.start(1).open()
		s.crowd(100, sec, w.request(t, func(ctx context.Context, n int64) error { return errOf(mark(ctx, to, "hall", n)) })).wantRate(6, 12, 45)
		w.check(t)
	})
}

// An order is the message of an application that uses package persist.
type order struct {
	N     int64
	Reply actor.Reply[int]
}

func (o order) WithReply(r actor.Reply[int]) order { o.Reply = r; return o }

func TestAnOverloadedPersistentActorStaysUseful(t *testing.T) {
	tier.Need(t, tier.Full)
	for ids, least := range map[int]int{1: 45, everybody: 250} {
		run(t, func(t *testing.T, s *service) {
			var w witness
			var ref func(string) actor.Ref[order]
			s.more = func(n *troupe.Node, _ *instance) error {
				journal, err := persist.Open(n, persist.Model[Wallet]{Name: "till"})
				if err != nil {
					return err
				}
				start := func(c *actor.Ctx[order]) (actor.Behavior[order], error) {
					e, err := persist.Recover(c, journal)
					return func(_ *actor.Ctx[order], o order) error {
						w.ran.Store(o.N, nil) // before the engine sees the message
						time.Sleep(20 * ms)
						return persist.Respond(e, persist.Command{}, o.Reply, func(tx *persist.Tx[Wallet]) (int, error) { tx.State.Cents++; return 0, nil })
					}, err
				}
				tills, err := shard.Join(n, shard.Type[order]{Name: "till", Shards: 4, Start: start, Protocol: wire.MustProtocol[order](wire.Request("order", order{}))})
				if err == nil {
					ref = tills.Ref
				}
				return err
			}
			s.start(1).open()
			s.db.slowdown.Store(3)
			ask := func(ctx context.Context, n int64) error { return errOf(actor.Ask(ctx, ref(anyOf(ids)), order{N: n})) }
			s.crowd(3*int64(least), 2*sec, w.request(t, ask)).wantRate(8, 12, least)
			w.check(t)
		})
	}
}

func TestOnlyPlainCallsAreRefused(t *testing.T) {
	run(t, func(t *testing.T, s *service) {
		const unit = 1_000_000 // above what the crowd adds
		forward := func(_ *Wallet, c entity.Ctx, n int) (int, error) {
			return s.deposit(entity.Repeatable(c), s.wallets.On(c), "u0", n)
		}
		pay, relay := entity.Transaction(s.wallets, "pay", forward), entity.Method(s.wallets, "relay", forward)
		s.start(1).open()
		ctx, to := t.Context(), s.App(0).wallets
		s.crowd(200, 2*sec, func(ctx context.Context) error { return errOf(s.slow(ctx, to, "u0", 20)) })
		s.at(8)
		s.wantWhy("wallet/u0")
		var nestedRefusals atomic.Int64
		s.each(20, 20, func(i int) error {
			// Whether a call is refused depends on when it arrives in the entity's cycle of 20 ms. A gap of 101 ms puts
			// one call into each millisecond of that cycle, whereas a multiple of 20 ms would give all the same result.
			time.Sleep(time.Duration(i) * 101 * ms)
			_, err := relay(ctx, to.WithTimeout(2*sec), nth(i+1), 0)
			if errors.Is(err, entity.ErrOverloaded) {
				return fmt.Errorf("a method that has run looks refused: %w", err)
			} else if errors.Is(err, entity.ErrTemporary) {
				nestedRefusals.Add(1)
			}
			return errors.Join(
				s.deposit.Tell(ctx, to, "u0", unit), s.deposit.SendDurable(ctx, to, "u0", unit), errOf(s.deposit.CallDurable(ctx, to, "u0", unit)),
				errOf(pay(ctx, to, nth(i+1), unit)), errOf(s.deposit(ctx, to, "u0", unit)), // a caller with more time
				errOf(s.balance(ctx, to.WithTimeout(2*sec), "u0", none{})))
		})
		if cents, err := s.balance(ctx, to, "u0", none{}); cents/unit != 100 || nestedRefusals.Load() == 0 {
			t.Errorf("%d of 100 deposits have arrived (%v), beside %d nested refusals", cents/unit, err, nestedRefusals.Load())
		}
	})
}

func TestOneClientsRetriesDoNotMultiplyTheLoad(t *testing.T) {
	tier.Need(t, tier.Full)
	run(t, func(t *testing.T, s *service) {
		s.start(1).open()
		k := s.crowd(150, patient, s.post(1, "slow", 20))
		s.at(40)
		s.requests.Store(0)
		k.wantRate(40, 60, 45)
		if perCall := float64(s.requests.Load()) / (20 * 150); perCall > 1.5 {
			t.Errorf("each call makes %.1f requests, want at most 1.5", perCall)
		}
	})
}
