//go:build full || acceptance

package overload

import (
	"context"
	"testing"
	"time"
)

// These loads only need patience. Each is served without an error, and about as quickly as it is without admission control.

func TestABurstForOneEntityIsServed(t *testing.T) {
	onOneAndThreeNodes(t, func(t *testing.T, s *service, nodes int) {
		s.start(nodes).open()
		call := s.post(1, "slow", 20)
		s.each(400, 400, func(int) error { return call(t.Context()) })
		s.wantRequests(400, 8200*ms)
	})
}

func TestCallersThatLoopOnASlowMethodAreServed(t *testing.T) {
	onOneAndThreeNodes(t, func(t *testing.T, s *service, nodes int) {
		s.start(nodes).open()
		call := s.post(1, "slow", 50)
		s.each(1200, 64, func(int) error { return call(t.Context()) })
		s.wantRequests(1200, 61*sec)
	})
}

func TestABurstOfColdCallsIsServed(t *testing.T) {
	run(t, func(t *testing.T, s *service) {
		s.start(1).open()
		s.each(10_000, 10_000, func(i int) error { return errOf(s.deposit(t.Context(), s.App(0).wallets, nth(i), 1)) })
		s.wantRequests(0, 9400*ms)
	})
}

func TestABurstBeyondTheGatewaysLimitIsServedByRetries(t *testing.T) {
	run(t, func(t *testing.T, s *service) {
		s.start(1).open()
		call := s.post(everybody, "deposit", 1)
		s.each(10_000, 10_000, func(int) error { return call(t.Context()) })
		s.wantRequests(25_000, 20*sec)
	})
}

func TestSlowDurableMessagesRunSideBySide(t *testing.T) {
	run(t, func(t *testing.T, s *service) {
		s.start(1).open()
		s.each(2000, 2000, func(i int) error { return s.slow.SendDurable(t.Context(), s.App(0).wallets, nth(i), 2000) })
		s.awaitDone(2000, 4500*ms)
	})
}

func TestADistantDatabaseIsNotTakenForAFullOne(t *testing.T) {
	run(t, func(t *testing.T, s *service) {
		const wallets = 500
		s.start(1)
		deposit := func(i int) error { return errOf(s.deposit(t.Context(), s.App(0).wallets, nth(i%wallets), 1)) }
		s.each(wallets, 100, deposit)
		s.open()
		time.AfterFunc(2*sec, func() { s.db.latency.Store(int64(400 * ms)) })
		s.each(10_000, wallets, deposit)
		s.wantRequests(0, 17*sec) // it takes about 14 s, and minutes under the lowest limit
	})
}

func TestCallersThatLeaveTogetherCauseNoRefusal(t *testing.T) {
	run(t, func(t *testing.T, s *service) {
		s.start(1).open()
		call := s.post(1, "slow", 20)
		hasty, cancel := context.WithTimeout(t.Context(), 2*sec)
		defer cancel()
		for range 200 {
			go func() { _ = call(hasty) }()
		}
		s.each(300, 300, func(int) error { return call(t.Context()) })
		s.wantRequests(500, 8200*ms)
	})
}

// wantRequests checks the time since open, and the number of HTTP requests, which each refusal would raise.
func (s *service) wantRequests(most int64, within time.Duration) {
	s.t.Helper()
	n, took := s.requests.Load(), time.Since(s.began)
	s.t.Logf("%d requests in %v; want at most %d in %v", n, took, most, within)
	if n > most || took > within {
		s.t.Fail()
	}
}
