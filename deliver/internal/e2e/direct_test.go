//go:build full || acceptance

package e2e

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/store"
)

func (a *app) call(timeout time.Duration, node int, id, text string) error {
	ctx, cancel := context.WithTimeout(a.t.Context(), timeout)
	defer cancel()
	_, err := a.add.CallDurable(ctx, a.App(node), id, text)
	return err
}

func TestQuickCallFromTheOwnerIsNotStored(t *testing.T) {
	inBubble(t, func(a *app) {
		a.start(2)
		owner := a.owner("a")
		for i := range 5 {
			a.is(a.call(time.Minute, owner, "a", fmt.Sprint(i)), nil)
		}
		a.equal(a.db.enqueues.Load(), 0)
		a.is(a.call(time.Minute, 1-owner, "a", "remote"), nil)
		a.restartAll(0)
		a.equal([]any{a.db.enqueues.Load(), a.lines("a")}, "[1 [0 1 2 3 4 remote]]")
	})
}

func TestCallDoesNotOvertakeAMessageWhoseWakeUpWasLost(t *testing.T) {
	inBubble(t, func(a *app) {
		a.start(2)
		owner := a.owner("a")
		a.Network().Delay(a.Address(1-owner), a.Address(owner), 300*time.Millisecond)
		a.is(a.add.SendDurable(a.t.Context(), a.App(1-owner), "a", "first"), nil)
		a.is(a.call(time.Minute, owner, "a", "second"), nil)
		a.equal(a.lines("a"), "[first second]")
	})
}

func TestSlowCallIsStoredAndRunsOnce(t *testing.T) {
	for _, end := range []string{"reply", "timeout", "cancel", "crash"} {
		t.Run(end, func(t *testing.T) {
			inBubble(t, func(a *app) {
				var runs atomic.Int64
				ctx, cancel := context.WithCancel(a.t.Context())
				defer cancel()
				a.on = func(entity.Ctx, string) error {
					if runs.Add(1); end == "cancel" {
						cancel()
					}
					time.Sleep(10 * time.Second)
					return nil
				}
				a.start(1)
				a.owner("a")
				if end == "timeout" {
					var stop func()
					ctx, stop = context.WithTimeout(ctx, time.Second)
					defer stop()
				}
				wantErr, wantRuns := map[bool]error{false: deliver.ErrPending}[end == "reply"], 1
				if end == "crash" {
					time.AfterFunc(time.Second, func() { a.restartAll(0) })
					wantRuns = 2
				}
				_, err := a.add.CallDurable(ctx, a.App(0), "a", "x")
				a.is(err, wantErr)
				time.Sleep(time.Minute)
				a.equal([]any{a.lines("a"), a.stored(), runs.Load()}, fmt.Sprint([]any{"[x]", 0, wantRuns}))
			})
		})
	}
}

func TestDirectDeliveryCountsAsAnAttempt(t *testing.T) {
	for _, takes := range []time.Duration{0, time.Second} {
		inBubble(t, func(a *app) {
			var runs atomic.Int64
			a.on = func(entity.Ctx, string) error {
				if time.Sleep(takes); runs.Add(1)%2 == 1 {
					panic("bug")
				}
				return entity.ErrTemporary
			}
			a.start(1)
			a.owner("a")
			a.is(a.call(time.Minute, 0, "a", "x"), deliver.ErrDeadLetter)
			a.equal([]any{runs.Load(), a.deadLetters()[0].Attempts, a.lines("a")}, "[3 3 []]")
		}, entity.Attempts(3))
	}
}

func TestRefusedDirectCommitIsRepeatedFromTheInbox(t *testing.T) {
	inBubble(t, func(a *app) {
		a.start(1)
		a.owner("a")
		a.db.refuse.Store(true)
		a.is(a.call(time.Minute, 0, "a", "x"), nil)
		a.equal([]any{a.db.refuse.Load(), a.db.enqueues.Load(), a.lines("a")}, "[false 1 [x]]")
	})
}

// The calls have no keys, so only the inbox keeps them from taking effect twice.
func TestCallsKeepTheirPromisesUnderFaults(t *testing.T) {
	for seed := range seedCount() {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			bothPlacements(t, func(a *app) {
				var runs atomic.Int64
				a.on = func(entity.Ctx, string) error {
					n := runs.Add(1)
					time.Sleep([]time.Duration{0, 0, 0, 18, 19, 20, 150}[n%7] * time.Millisecond)
					return map[bool]error{true: entity.ErrTemporary}[n%13 == 0]
				}
				a.start(3)
				var callers sync.WaitGroup
				var stop atomic.Bool
				outcomes := make([][]error, 6)
				for caller := range outcomes {
					callers.Go(func() { outcomes[caller] = a.callUntil(&stop, caller, rand.New(rand.NewPCG(seed, uint64(caller)))) })
				}
				defer stop.Store(true)
				a.injectFaults(rand.New(rand.NewPCG(seed, 99)))
				stop.Store(true)
				callers.Wait()
				time.Sleep(5 * time.Minute)
				a.equal([]int{a.stored(), len(a.deadLetters())}, "[0 0]")
				for caller, all := range outcomes {
					a.checkCalls(caller, all)
				}
			})
		})
	}
}

func (a *app) callUntil(stop *atomic.Bool, caller int, random *rand.Rand) (outcomes []error) {
	for !stop.Load() {
		timeout := []time.Duration{45 * time.Millisecond, 100 * time.Millisecond, 5 * time.Second}[random.IntN(3)]
		outcomes = append(outcomes, a.call(timeout, random.IntN(3), strconv.Itoa(caller/2), fmt.Sprint(caller, "/", len(outcomes))))
		time.Sleep(time.Duration(random.IntN(4)) * 100 * time.Millisecond)
	}
	return outcomes
}

func (a *app) checkCalls(caller int, outcomes []error) {
	lines, previous := a.lines(strconv.Itoa(caller/2)), -1
	for n, err := range outcomes {
		text := fmt.Sprint(caller, "/", n)
		at := slices.Index(lines, text)
		switch promised := err == nil || errors.Is(err, deliver.ErrPending); {
		case slices.Contains(lines[at+1:], text):
			a.t.Errorf("call %s took effect twice; its error is %v", text, err)
		case promised && at <= previous:
			a.t.Errorf("call %s is at %d, and the one before it at %d; its error is %v", text, at, previous, err)
		case promised:
			previous = at
		case at >= 0 && !errors.Is(err, store.ErrUnknown):
			a.t.Errorf("call %s took effect despite the error %v", text, err)
		}
	}
}
