//go:build full || acceptance

package overload

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/gateway"
	"github.com/troupe-go/troupe/internal/testing/tier"
	"github.com/troupe-go/troupe/workflow"
)

func TestAnOverloadedEntityStaysUsefulAndRecovers(t *testing.T) {
	onOneAndThreeNodes(t, func(_ *testing.T, s *service, nodes int) {
		s.start(nodes).open()
		k := s.crowd(100, patient, s.postApart(1, "slow", 20))
		s.at(20)
		k.rate.Store(30)
		s.at(25)
		s.wantWhy("the mailbox of wallet/u0 gets more calls")
		k.wantRate(20, 60, 35)
		s.wantMetrics(`calls_refused_total{queue="mailbox",type="wallet"}`, `calls_wasted_total{type="wallet"}`, `call_wait_seconds_sum{type="wallet"}`,
			`gateway_responses_total{status="200"}`, `gateway_responses_total{status="503"}`)
		k.wantServed(110, 120, 100, 200*ms)
		s.wantWhy("")
	})
}

func TestABusyEntityLeavesTheGatewayToOthers(t *testing.T) {
	run(t, func(_ *testing.T, s *service) {
		s.start(1).open()
		s.crowd(200, patient, s.postApart(1, "slow", 20))
		s.crowd(50, patient, s.post(everybody, "deposit", 1)).wantServed(0, 45, 99, 500*ms)
	})
}

func TestTwiceTheDatabasesCapacity(t *testing.T) {
	onOneAndThreeNodes(t, func(t *testing.T, s *service, nodes int) {
		if nodes > 1 {
			tier.Need(t, tier.Long)
		}
		s.start(nodes).open()
		k := s.crowd(2*capacity, 2*sec, s.postApart(everybody, "deposit", 1))
		k.wantRate(10, 20, 700)
		s.wantWhy("of type wallet wait for the database")
		s.wantMetrics(`gateway_responses_total{status="503"}`, `store_queue_entities{type="wallet",work="call"}`)
		k.rate.Store(capacity / 4)
		k.wantServed(25, 30, 100, 200*ms)
		s.wantWhy("")
	})
}

func TestADatabaseThatBecomesSixTimesSlower(t *testing.T) {
	onOneAndThreeNodes(t, func(_ *testing.T, s *service, nodes int) {
		s.start(nodes).open()
		k := s.crowd(400, 2*sec, s.postApart(everybody, "deposit", 1))
		s.at(2)
		s.db.slowdown.Store(6)
		k.wantRate(12, 22, 140)
		s.wantMetrics(`calls_refused_total{queue="store",type="wallet"}`) // these calls are too few to fill the gateway
	})
}

func TestTwiceTheTransactionsThatFit(t *testing.T) {
	onOneAndThreeNodes(t, func(t *testing.T, s *service, nodes int) {
		if nodes > 1 {
			tier.Need(t, tier.Long)
		}
		pay := entity.Transaction(s.wallets, "pay", func(w *Wallet, c entity.Ctx, cents int) (int, error) {
			w.Cents -= cents
			return s.deposit(c, s.wallets.On(c), "friend of "+c.ID(), cents)
		})
		s.more = func(_ *troupe.Node, in *instance) error {
			gateway.Post(in.API, "/wallets/{id}/pay", in.wallets, pay)
			return nil
		}
		s.start(nodes).open()
		s.db.slowdown.Store(3) // two loads and two writes then take 5.4 ms, so 180 fit a second
		s.crowd(350, 2*sec, s.postApart(everybody, "pay", 1)).wantRate(10, 20, 110)
	})
}

func TestRemindersAtMidnightKeepNoUserWaiting(t *testing.T) {
	run(t, func(_ *testing.T, s *service) {
		n := tier.Size(10_000, 30_000)
		s.start(1).midnight(n)
		s.crowd(100, patient, s.post(everybody, "deposit", 1)).wantServed(0, n/capacity, 95, sec)
		s.awaitDone(int64(n), time.Duration(n)*sec/capacity*3/2)
	})
}

func TestRunsThatWakeTogetherKeepNoNewRunWaiting(t *testing.T) {
	tier.Need(t, tier.Long)
	run(t, func(t *testing.T, s *service) {
		renewal := workflow.New("renewal", func(w workflow.Ctx, pause time.Duration) (int, error) {
			if pause > 0 {
				if err := workflow.Sleep(w, "until midnight", pause); err != nil {
					return 0, err
				}
			}
			return workflow.Step(w, "charge", func(ctx context.Context) (int, error) {
				s.done.Add(int64(min(pause, 1)))
				return 1, work(ctx, 10*ms)
			})
		})
		var runs *workflow.Runs[time.Duration, int]
		s.more = func(n *troupe.Node, _ *instance) (err error) { runs, err = renewal.Join(n); return err }
		s.start(1)
		due := time.Now().Add(4 * time.Minute)
		s.each(10_000, 200, func(i int) error { return runs.Start(t.Context(), nth(i), time.Until(due)) })
		time.Sleep(time.Until(due) - ms)
		s.open()
		s.crowd(20, patient, func(ctx context.Context) error {
			id := "new " + anyOf(everybody)
			if err := runs.Start(ctx, id, 0); err != nil {
				return err
			}
			return errOf(runs.Result(ctx, id))
		}).wantServed(0, 20, 90, 3*sec)
		s.awaitDone(10_000, time.Minute)
	})
}

func TestRemindersThatShareSixConnectionsAreHardlyRepeated(t *testing.T) {
	run(t, func(t *testing.T, s *service) {
		connections := make(chan struct{}, 6)
		var attempts atomic.Int64
		s.onBill = func(ctx context.Context) error {
			attempts.Add(1)
			select {
			case connections <- struct{}{}:
				defer func() { <-connections }()
				return work(ctx, 50*ms)
			case <-ctx.Done():
				return ctx.Err()
			}
		}
		s.start(1).midnight(12_000)
		s.awaitDone(12_000, 2*time.Minute)
		if n := attempts.Load(); n > 13_200 {
			t.Errorf("12,000 reminders have taken %d attempts, want at most 13,200", n)
		}
	})
}

func TestCallsRecoverOnADatabaseOfTwentyRowsASecond(t *testing.T) {
	onOneAndThreeNodes(t, func(t *testing.T, s *service, nodes int) {
		if nodes > 1 {
			tier.Need(t, tier.Long)
		}
		s.start(nodes).open()
		s.db.slowdown.Store(int64(sec / 20 / perWrite)) // with their loads, about 10 calls fit a second
		limit := tier.Size(10, 60)                      // in seconds; the clients retry meanwhile
		k := s.crowd(30, time.Duration(limit)*sec, s.postApart(everybody, "deposit", 1))
		k.wantRate(10, 60, 7)
		k.rate.Store(7)
		k.wantServed(120+limit, 140+limit, 95, 3*sec)
	})
}
