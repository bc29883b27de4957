package steps

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

func TestChoose(t *testing.T) {
	untried, repeat := request{}, request{wasBlocked: true}
	patient, full := request{wasBlocked: true, patient: true}, request{wasBlocked: true, fullWait: true}
	for name, c := range map[string]struct {
		requests []request
		blocked  int
		turn     uint
		index    int
		lockWait time.Duration
	}{
		"in order while none is blocked": {[]request{untried, untried}, 0, 0, 0, maxLockWait},
		"the newest":                     {[]request{untried, untried, untried}, 400, 0, 2, minLockWait},
		"then the oldest":                {[]request{untried, untried, untried}, 400, 1, 0, minLockWait},
		"untried before later repeats":   {[]request{repeat, untried, repeat}, 400, 2, 1, minLockWait},
		"a repeat does not starve":       {[]request{repeat, untried}, 400, 3, 0, minLockWait},
		"only repeats":                   {[]request{repeat, repeat}, 400, 0, 0, minLockWait},
		"patient before repeats":         {[]request{repeat, patient, repeat}, 400, 0, 1, 0},
		"few are blocked":                {[]request{untried, untried}, 2, 1, 0, maxLockWait / 2},
		"no other waits":                 {[]request{repeat}, 400, 0, 0, maxLockWait},
		"needs the full wait":            {[]request{full, untried}, 400, 1, 0, maxLockWait},
	} {
		index, lockWait := choose(c.requests, c.blocked, c.turn)
		if index != c.index || lockWait != c.lockWait {
			t.Errorf("%s: got request %d with the limit %v, want %d with %v", name, index, lockWait, c.index, c.lockWait)
		}
	}
}

func TestWithdrawnRequestsLoseNoPlace(t *testing.T) {
	q := &queue{free: 1, blocked: func() int { return 0 }}
	granted, waiting, last := q.add(request{}), q.add(request{}), q.add(request{})
	q.withdraw(waiting)
	if len(last) != 0 {
		t.Error("got two places, want one")
	}
	q.withdraw(granted)
	if len(last) != 1 || q.free != 0 {
		t.Errorf("got %d grants for the last request and %d free places, want 1 and 0", len(last), q.free)
	}
}

func TestWakeEndsOnePause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tx := &transaction{pool: &pool{wake: make(chan struct{})}}
		began, paused := time.Now(), make(chan time.Duration)
		for range 2 {
			go func() {
				tx.pause(context.Background(), setback{obstacle: locked}, time.Minute)
				paused <- time.Since(began)
			}()
		}
		synctest.Wait()
		tx.pool.wakeOne()
		if first, second := <-paused, <-paused; first != 0 || second != time.Minute {
			t.Errorf("got pauses of %v and %v, want 0s and 1m", first, second)
		}
	})
}

type stateError struct{ state, text string }

func (e stateError) Error() string    { return e.text }
func (e stateError) SQLState() string { return e.state }

func TestWhichErrorsAreTheLimitOnLocks(t *testing.T) {
	cancelled := stateError{"57014", "canceling statement due to user request"}
	for _, c := range []struct {
		err            stateError
		lockWait, took time.Duration
		want           bool
	}{
		{stateError{"55P03", "canceling statement due to lock timeout"}, minLockWait, 0, true},
		{stateError{"55P03", "canceling statement due to lock timeout"}, 0, time.Second, false},
		{stateError{"55P03", "translated"}, minLockWait, minLockWait, true},
		{stateError{"55P03", "could not obtain lock"}, minLockWait, time.Second, false},
		{stateError{"57014", "canceling statement due to statement timeout"}, minLockWait, time.Second, false},
		{cancelled, minLockWait, minLockWait, true},
		{cancelled, maxLockWait, minLockWait, false},
		{cancelled, 0, time.Second, false},
	} {
		x := execution{lockWait: c.lockWait, took: c.took}
		if got := x.hasMetLockWait(c.err); got != c.want {
			t.Errorf("%q after %v with the limit %v: got %t, want %t", c.err, c.took, c.lockWait, got, c.want)
		}
	}
}
