//go:build full || acceptance

package entity_test

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

var transactionSeeds = flag.Uint64("transaction.seeds", 1, "the number of seeds for transactions under random faults")

var commitFaults = []func(commit func() error) error{
	func(func() error) error { return store.ErrUnknown },
	func(commit func() error) error { _ = commit(); return store.ErrUnknown },
	func(commit func() error) error { time.Sleep(7 * time.Second); return commit() },
	func(commit func() error) error { defer time.Sleep(7 * time.Second); return commit() },
	func(commit func() error) error {
		time.AfterFunc(2500*time.Microsecond, func() { _ = commit() })
		return store.ErrUnknown
	},
}

func TestTransactionWithALostOrLateCommitTakesEffectOnce(t *testing.T) {
	onBanks(t, func(t *testing.T, b *bank) {
		b.start()
		for i, fault := range commitFaults {
			b.db.onNext(fault)
			equal(t, ok(b.pay("", "ann", "bob", 100)), 900)
			equal(t, b.balances("ann", "bob"), "900 1100")
			b.db.onNext(fault)
			_, err := b.transfer.CallDurable(t.Context(), b.App(i%2), "ann", remittance{"bob", 600})
			equal(t, errors.Is(err, errOverfull), true)
			b.db.onNext(fault)
			equal(t, ok(b.transfer.CallDurable(t.Context(), b.App(i%2), "ann", remittance{"bob", -100})), 1000)
			equal(t, b.balances("ann", "bob"), "1000 1000")
		}
		b.expect("1000 1000")
		equal(t, b.effects.Load(), int64(4*len(commitFaults)))
	})
}

func TestTransactionSurvivesACrashAtItsCommit(t *testing.T) {
	for i := range 6 {
		victim, when := 1+i%2, i/2
		onBanks(t, func(t *testing.T, b *bank) {
			b.start()
			b.db.onNext(func(commit func() error) error {
				if when == 0 {
					equal(t, commit(), nil)
				}
				go b.Kill(victim)
				time.Sleep(100 * time.Millisecond)
				ok(b.balance(t.Context(), b.App(0).WithTimeout(6*time.Second), "bob", entity.None{}))
				if when == 1 {
					equal(t, driver.Refused(commit()), true)
				}
				return store.ErrUnknown
			})
			equal(t, ok(b.pay("k", "ann", "bob", 100)), 900)
			equal(t, ok(b.pay("k", "ann", "bob", 100)), 900)
			b.expect("900 1100")
		})
	}
}

func TestTransactionUsesNoAttemptsBehindAStuckCommit(t *testing.T) {
	onBanks(t, func(t *testing.T, b *bank) {
		b.start()
		b.db.stuck.Store(true)
		equal(t, b.add.Tell(t.Context(), b.App(0), "bob", 1), nil)
		time.Sleep(time.Second)
		equal(t, b.transfer.SendDurable(t.Context(), b.App(0), "ann", remittance{"bob", 100}), nil)
		time.Sleep(time.Minute)
		b.expectWait(1, "waits for pouch/bob")
		equal(t, observe.Of(b.Node(1)).Meter("pouch").Redeliveries.Load(), 0)
		b.db.stuck.Store(false)
		time.Sleep(5 * time.Second)
		b.expect("900 1101")
	})
}

func TestTransactionIsUndoneWhileTheStoreCannotBeRead(t *testing.T) {
	onBanks(t, func(t *testing.T, b *bank) {
		failing := b.transaction(func(_ *pouch, c entity.Ctx, to string) (int, error) {
			_, _ = b.add(c, b.typ.On(c), to, 5)
			return 0, ErrFunds
		})
		b.start()
		ok(b.pay("", "ann", "bob", 100))
		b.db.unreadable.Store(true)
		time.AfterFunc(12*time.Second, func() { b.db.unreadable.Store(false) })
		_, err := b.run(failing, "ann", "bob")
		equal(t, err, error(ErrFunds))
		ok(b.pay("", "ann", "bob", 100))
		b.expect("800 1200")
	})
}

func TestTransactionThatEndsInAQueueLeavesNothing(t *testing.T) {
	onBanks(t, func(t *testing.T, b *bank) {
		slow := b.method(func(*pouch, entity.Ctx, string) (int, error) { time.Sleep(500 * time.Millisecond); return 0, nil })
		b.start()
		equal(t, slow.Tell(t.Context(), b.App(0), "bob", ""), nil)
		time.Sleep(10 * time.Millisecond)
		_, err := b.transfer(t.Context(), b.App(0).WithTimeout(100*time.Millisecond), "ann", remittance{"bob", 1})
		equal(t, errors.Is(err, context.DeadlineExceeded), true)
		equal(t, ok(b.transfer(t.Context(), b.App(0).WithTimeout(500*time.Millisecond), "ann", remittance{"bob", 100})), 900)
		b.expect("900 1100")
	})
}

// A lateTimer is a context whose deadline passes before it ends, as on a busy machine.
type lateTimer struct {
	context.Context
	deadline time.Time
}

func (c lateTimer) Deadline() (time.Time, bool) { return c.deadline, true }

func TestTransactionThatNoticesTheDeadlineFirstTimesOut(t *testing.T) {
	onBanks(t, func(t *testing.T, b *bank) {
		slow := b.method(func(*pouch, entity.Ctx, string) (int, error) { time.Sleep(500 * time.Millisecond); return 0, nil })
		b.start()
		for node := range 2 {
			equal(t, slow.Tell(t.Context(), b.App(0), "bob", ""), nil)
			time.Sleep(10 * time.Millisecond)
			_, err := b.transfer(lateTimer{t.Context(), time.Now().Add(100 * time.Millisecond)}, b.App(node), "ann", remittance{"bob", 1})
			if !errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("from node %d: got %v, want a timeout", node, err)
			}
			time.Sleep(time.Second)
		}
		b.expect("1000 1000")
	})
}

func TestTransactionsIntoOneEntityNeverFailDuringLeaves(t *testing.T) {
	onBanks(t, func(t *testing.T, b *bank) {
		b.start()
		var callers sync.WaitGroup
		for i := range 10 {
			from := fmt.Sprint("az"[i%2:][:1], i) // below and above bob
			callers.Go(func() {
				for range 20 {
					equal(t, b.transfer.SendDurable(t.Context(), b.App(0), from, remittance{"bob", 1}), nil)
					_, err := b.pay("", from, "bob", 1)
					equal(t, err, nil)
					time.Sleep(time.Duration(i) * 100 * time.Millisecond)
				}
			})
		}
		equal(t, errors.Join(b.Restart(2), b.Restart(1)), nil)
		callers.Wait()
		time.Sleep(2 * time.Second)
		b.expect("1000 1400")
	})
}

func TestTransactionsOfManyTimersAllReachOneEntity(t *testing.T) {
	onBanks(t, func(t *testing.T, b *bank) {
		later := b.method(func(_ *pouch, c entity.Ctx, to string) (int, error) {
			b.transfer.After(c, "t", time.Until(time.Now().Truncate(5*time.Second).Add(5*time.Second)), remittance{to, -1})
			return 0, nil
		})
		b.start()
		for i := range 1000 { // more than one entity commits within the wait for a lock
			equal(t, later.Tell(t.Context(), b.App(0), fmt.Sprint("az"[i%2:][:1], i), "bob"), nil)
		}
		time.Sleep(9 * time.Second)
		b.expect("1000 0")
	})
}

// settle repeats a call through the running nodes until it has an outcome.
func (b *bank) settle(call func(*entity.Client[pouch]) error) bool {
	for node, began := 0, time.Now(); time.Since(began) < 10*time.Minute; node++ {
		err := call(b.App(node % 3).WithTimeout(10 * time.Second))
		if err == nil || errors.Is(err, ErrFunds) || errors.Is(err, errOverfull) {
			return err == nil
		}
		equal(b.t, entity.OutcomeOf(err) != entity.Rejected, true)
		time.Sleep(50 * time.Millisecond)
	}
	b.t.Error("a call has no outcome")
	return false
}

func (b *bank) disturb(random *rand.Rand, round int) {
	node := random.IntN(3)
	b.db.onNext(commitFaults[random.IntN(len(commitFaults))])
	time.Sleep(time.Duration(random.IntN(2000)) * time.Millisecond)
	switch round % 3 {
	case 0:
		b.Kill(node)
	case 1:
		b.Partition(node)
		time.Sleep(time.Duration(random.IntN(25)) * time.Second)
		b.Heal()
	}
	_ = b.Leave(node) // it may have been downed
	equal(b.t, b.Restart(node), nil)
}

func TestTransactionsUnderRandomFaults(t *testing.T) {
	ids := []string{"0", "1", "2", "3", "4", "5", "6", "7", "8", "9"}
	for seed := range *transactionSeeds {
		onBanks(t, func(t *testing.T, b *bank) {
			b.start()
			var gains [10]atomic.Int64
			var transfers, audits atomic.Int64
			var stop atomic.Bool
			var callers sync.WaitGroup
			for caller := range uint64(8) {
				callers.Go(func() {
					random := rand.New(rand.NewPCG(seed, caller))
					for n := 0; !stop.Load(); n++ {
						pair, cents := random.Perm(10), random.IntN(300)
						ctx, call := entity.WithKey(t.Context(), fmt.Sprint(caller, n)), b.transfer
						if n%3 == 0 {
							call = b.transfer.CallDurable
						}
						moved := b.settle(func(c *entity.Client[pouch]) error {
							_, err := call(ctx, c, ids[pair[0]], remittance{ids[pair[1]], cents})
							return err
						})
						if moved {
							gains[pair[0]].Add(int64(-cents))
							gains[pair[1]].Add(int64(cents))
							transfers.Add(1)
						}
						if n%8 == 0 {
							sum, err := b.sum(t.Context(), b.App(n%3), "5 audits", ids)
							equal(t, err != nil || sum == 10*opening, true)
							audits.Add(int64(sum / (10 * opening)))
						}
						time.Sleep(time.Until(time.Now().Truncate(time.Second / 4).Add(time.Second / 4))) // all at once
					}
				})
			}
			random := rand.New(rand.NewPCG(seed, 100))
			for round := range 6 {
				b.disturb(random, round)
			}
			time.Sleep(20 * time.Second)
			stop.Store(true)
			callers.Wait()
			for range 2 {
				for i, id := range ids {
					equal(t, b.balances(id), fmt.Sprint(opening+gains[i].Load()))
				}
				b.Close()
				b.start()
			}
			equal(t, transfers.Load() > 100 && audits.Load() > 10 && b.deadLetters() == 0, true)
			t.Logf("seed %d: %d transfers, %d audits", seed, transfers.Load(), audits.Load())
		})
	}
}
