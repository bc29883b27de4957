//go:build full || acceptance

package entity_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

// keepCalling repeats f in n goroutines. stop returns the number of calls.
func keepCalling(n int, f func(i, round int)) (stop func() int) {
	var all sync.WaitGroup
	var stopped atomic.Bool
	var calls atomic.Int64
	for i := range n {
		all.Go(func() {
			for round := 0; !stopped.Load(); round++ {
				f(i, round)
				calls.Add(1)
			}
		})
	}
	return func() int {
		stopped.Store(true)
		all.Wait()
		return int(calls.Load())
	}
}

func allAtOnce(n int, f func(i int)) time.Duration {
	began := time.Now()
	var all sync.WaitGroup
	for i := range n {
		all.Go(func() { f(i) })
	}
	all.Wait()
	return time.Since(began)
}

// A transaction must be stored to be repeated, and a later call would overtake a stored message.
func TestTransactionIsRefusedAsAPlainMessage(t *testing.T) {
	onBanks(t, func(t *testing.T, b *bank) {
		tell := func(ctx context.Context, to *entity.Client[pouch]) {
			err := b.transfer.Tell(ctx, to, "ann", remittance{"bob", 100})
			if entity.OutcomeOf(err) != entity.NotHandled || !strings.Contains(fmt.Sprint(err), "SendDurable") {
				t.Errorf("Tell = %v, want a refusal that names SendDurable", err)
			}
		}
		relays := entity.InMemory[int]("relay")
		relay := entity.Method(relays, "relay", func(_ *int, c entity.Ctx, _ int) (int, error) {
			tell(c, b.typ.On(c))
			return 0, b.transfer.SendDurable(c, b.typ.On(c), "ann", remittance{"bob", 1})
		})
		viaRelay := b.method(func(_ *pouch, c entity.Ctx, _ string) (int, error) { return relay(c, relays.On(c), "r", 0) })
		b.others = append(b.others, relays)
		b.start()
		tell(t.Context(), b.App(0))
		ok(b.run(viaRelay, "cy", ""))
		time.Sleep(time.Second)
		equal(t, b.balances("ann", "bob"), "999 1001")
	})
}

func TestTransactionThatWasSentAndKeepsFailingStopsNoCall(t *testing.T) {
	onBanks(t, func(t *testing.T, b *bank) {
		failing := b.transaction(func(*pouch, entity.Ctx, string) (int, error) { return 0, entity.ErrTemporary })
		b.start()
		equal(t, failing.SendDurable(t.Context(), b.App(0), "ann", ""), nil)
		took := allAtOnce(1, func(int) {
			equal(t, b.add.Tell(t.Context(), b.App(0), "ann", 1), nil)
			equal(t, b.balances("ann"), "1001")
		})
		equal(t, took < 200*time.Millisecond, true)
	})
}

func TestTransactionOverManyBusyEntitiesNeedsFewExecutions(t *testing.T) {
	onBanks(t, func(t *testing.T, b *bank) {
		const n = 98
		id := func(i int) string { return fmt.Sprintf("a%02d", i%n) }
		var executions atomic.Int64
		orders := map[string][]int{"random": rand.New(rand.NewPCG(1, 1)).Perm(n)}
		var ids []string
		for i := range n {
			orders["descending"], ids = append(orders["descending"], n-1-i), append(ids, id(i))
		}
		payroll := b.transaction(func(_ *pouch, c entity.Ctx, order string) (int, error) {
			executions.Add(1)
			for _, i := range orders[order] {
				_, _ = b.add(c, b.typ.On(c), id(i), 1) // a failed lock fails the execution
			}
			return 0, nil
		})
		b.start()
		stop := keepCalling(n/2, func(i, round int) { ok(b.pay("", id(2*i+round), id(2*i+round+1+round*7%90), 1)) })
		for order := range orders {
			time.Sleep(20 * time.Millisecond)
			took := allAtOnce(1, func(int) { ok(b.run(payroll, "boss", order)) })
			if runs := executions.Swap(0); runs > 8 || took > time.Second {
				t.Errorf("%s: %d executions in %v", order, runs, took)
			}
		}
		took := allAtOnce(2, func(i int) { ok(b.run(payroll, fmt.Sprint("boss", i), []string{"random", "descending"}[i])) })
		equal(t, took < time.Second, true)
		stop()
		equal(t, ok(b.sum(t.Context(), b.App(0), "boss", ids)), n*(opening+4))
	})
}

// Each initiator is also a participant of the others. A cycle of waits would stop them all until a timeout.
func TestTransactionsThatWaitForAnOlderOneFormNoCycle(t *testing.T) {
	onBanks(t, func(t *testing.T, b *bank) {
		const n = 8
		var executions atomic.Int64
		share := b.transaction(func(_ *pouch, c entity.Ctx, ids string) (int, error) {
			executions.Add(1)
			for id := range strings.FieldsSeq(ids) {
				time.Sleep(time.Millisecond)
				_, _ = b.add(c, b.typ.On(c), id, 1) // a failed lock fails the execution
			}
			return 0, nil
		})
		b.start()
		allAtOnce(n, func(i int) { b.balances(fmt.Sprint(i)) })
		stop := keepCalling(n, func(i, round int) {
			var ids string
			for _, k := range rand.New(rand.NewPCG(uint64(i), uint64(round))).Perm(n - 1)[:1+round%(n-1)] {
				ids += fmt.Sprint(" ", (i+1+k)%n)
			}
			_, err := b.run(share, fmt.Sprint(i), ids)
			equal(t, err, nil)
		})
		defer stop()
		for range 15 {
			time.Sleep(400 * time.Millisecond)
			ran := executions.Swap(0)
			if ran == 0 {
				t.Fatal("no transaction has run for 400 ms")
			}
		}
	})
}

func TestTransactionsShareTheLockOfAView(t *testing.T) {
	onBanks(t, func(t *testing.T, b *bank) {
		read := b.transaction(func(p *pouch, c entity.Ctx, pause string) (int, error) {
			first, _ := b.balance(c, b.typ.On(c), "bob", entity.None{})
			time.Sleep(ok(time.ParseDuration(pause)))
			second, err := b.balance(c, b.typ.On(c), "bob", entity.None{})
			b.change(p, c, 1)
			return second - first, err
		})
		b.start()
		reader := func(i int) string { return fmt.Sprint("az"[i%2:][:1], i) } // below and above bob
		allAtOnce(32, func(i int) { b.balances(reader(i)) })
		go func() { ok(b.run(read, "slow", "300ms")) }()
		stop := keepCalling(32, func(i, _ int) { equal(t, ok(b.run(read, reader(i), fmt.Sprint(5+i%5, "ms"))), 0) })
		time.Sleep(310 * time.Millisecond)
		for _, write := range []func(int){
			func(int) { ok(b.add(t.Context(), b.App(0), "bob", 1)) },
			func(int) { ok(b.pay("", "ann", "bob", 1)) },
			func(int) { ok(b.pay("", "bob", "ann", 3)) },
		} {
			if waited := allAtOnce(1, write); waited > 50*time.Millisecond {
				t.Errorf("a writer has waited %v", waited)
			}
		}
		if reads := stop(); reads < 32*25 {
			t.Errorf("%d transactions, want one for each reader in about 10 ms", reads)
		}
		b.expect("1002 999")
	})
}

func TestTransactionsUpgradeASharedLock(t *testing.T) {
	onBanks(t, func(t *testing.T, b *bank) {
		topUp := b.transaction(func(_ *pouch, c entity.Ctx, _ string) (int, error) {
			n, err := b.balance(c, b.typ.On(c), "bob", entity.None{})
			time.Sleep(time.Millisecond)
			if err != nil || n >= 1005 {
				return 0, err
			}
			return b.add(c, b.typ.On(c), "bob", 1)
		})
		b.start()
		equal(t, allAtOnce(16, func(i int) { ok(b.run(topUp, fmt.Sprint("a", i), "")) }) < 500*time.Millisecond, true)
		b.expect("1000 1005")
	})
}

// payTogether has bob busy until all payments wait for him, and returns the time from then on.
func payTogether(b *bank, hold script, n int, pay func(i int, from string)) time.Duration {
	allAtOnce(n, func(i int) { b.balances(fmt.Sprint("a", i)) })
	equal(b.t, hold.Tell(b.t.Context(), b.App(0), "bob", ""), nil)
	return allAtOnce(n, func(i int) {
		time.Sleep(time.Duration(1+i) * time.Millisecond)
		pay(i, fmt.Sprint("a", i))
	}) - 100*time.Millisecond
}

func (b *bank) holder() script {
	return b.method(func(p *pouch, c entity.Ctx, _ string) (int, error) {
		time.Sleep(100 * time.Millisecond)
		b.change(p, c, "held")
		return 0, nil
	})
}

func TestTransactionsOfAHotEntityShareACommit(t *testing.T) {
	onBanks(t, func(t *testing.T, b *bank) {
		hold := b.holder()
		b.start()
		took := payTogether(b, hold, 32, func(_ int, from string) { ok(b.pay(from, from, "bob", 1)) })
		equal(t, took <= 8*time.Millisecond, true)
		b.expect("1000 1032")
		equal(t, b.effects.Load(), 64)
	})
}

func TestTransactionChainSurvivesItsFailedCommit(t *testing.T) {
	for name, fault := range map[string]func(b *bank, commit func() error) error{
		"lost":         func(*bank, func() error) error { return store.ErrUnknown },
		"lost answer":  func(_ *bank, commit func() error) error { return errors.Join(commit(), store.ErrUnknown) },
		"refused":      func(*bank, func() error) error { return driver.Refusals{1: store.ErrConflict} },
		"host refused": func(*bank, func() error) error { return driver.Refusals{0: store.ErrConflict} },
		"late": func(_ *bank, commit func() error) error {
			time.AfterFunc(time.Second, func() { _ = commit() })
			return store.ErrUnknown
		},
		"crash": func(b *bank, commit func() error) error {
			go b.Kill(2)
			time.Sleep(time.Millisecond)
			return commit()
		},
	} {
		t.Run(name, func(t *testing.T) {
			onBanks(t, func(t *testing.T, b *bank) {
				hold := b.holder()
				pay := b.transaction(func(p *pouch, c entity.Ctx, _ string) (int, error) {
					if c.ID() == "a5" {
						_, _ = b.add(c, b.typ.On(c), "bob", 900) // undone, on top of the chain
					}
					n, err := b.add(c, b.typ.On(c), "bob", 1)
					time.Sleep(700 * time.Microsecond) // so the chain has several commits
					b.change(p, c, -1)
					if err == nil && c.ID() == "a12" {
						err = ErrFunds
					}
					return n, err
				})
				b.start()
				b.db.onNext(func(commit func() error) error { return fault(b, commit) })
				var seen sync.Map
				payTogether(b, hold, 16, func(i int, from string) {
					n, err := pay(entity.WithKey(t.Context(), "k"), b.App(0).WithTimeout(time.Minute), from, "")
					_, twice := seen.LoadOrStore(n, true)
					if twice || n > 1015 || (err != nil) != (i == 12) || (b.balances(from) == "1000") != (i == 12) {
						t.Errorf("%s has seen %d, %v, and has %s", from, n, err, b.balances(from))
					}
				})
				b.expect("1000 1015")
				equal(t, b.effects.Load() == 15 || name == "crash", true)
			})
		})
	}
}

func TestTransactionChainDoesNotWaitForAHangingSuccessor(t *testing.T) {
	onBanks(t, func(t *testing.T, b *bank) {
		hold := b.holder()
		hang := b.method(func(*pouch, entity.Ctx, string) (int, error) { time.Sleep(8 * time.Second); return 0, nil })
		hanging := b.transaction(func(_ *pouch, c entity.Ctx, _ string) (int, error) { return hang(c, b.typ.On(c), "bob", "") })
		b.start()
		took := payTogether(b, hold, 9, func(i int, from string) {
			if i < 8 {
				ok(b.pay("", from, "bob", 1))
			} else {
				go func() { _, _ = b.run(hanging, from, "") }()
			}
		})
		equal(t, took < 10*time.Millisecond, true)
		b.expect("1000 1008")
	})
}

func TestTransactionMessagesAreAcknowledgedInAChain(t *testing.T) {
	onBanks(t, func(t *testing.T, b *bank) {
		hold := b.holder()
		pay := b.transaction(func(_ *pouch, c entity.Ctx, _ string) (int, error) {
			_, _ = b.add(c, b.typ.On(c), "bob", 1) // a failed lock fails the execution
			_, _ = b.add(c, b.typ.On(c), "cy", 1)
			_, _ = b.balance(c, b.typ.On(c), "settings", entity.None{})
			return 0, b.add.Send(c, b.typ.On(c), "ann", -2)
		})
		b.start()
		payTogether(b, hold, 16, func(_ int, from string) { ok(pay.CallDurable(t.Context(), b.App(0), from, "")) })
		time.Sleep(time.Second)
		b.expect("968 1016")
		equal(t, b.balances("cy"), "1016")
	})
}

func TestTransactionsUnderKnownPatternsOfContention(t *testing.T) {
	onBanks(t, func(t *testing.T, b *bank) {
		// Its argument has steps: "r" reads an entity, "+" and "-" change it, and "?" fails unless it has its opening balance.
		steps := b.transaction(func(_ *pouch, c entity.Ctx, steps string) (int, error) {
			for step := range strings.FieldsSeq(steps) {
				if change := map[byte]int{'+': 1, '-': -1}[step[0]]; change != 0 {
					ok(b.add(c, b.typ.On(c), step[1:], change))
				} else if ok(b.balance(c, b.typ.On(c), step[1:], entity.None{})) != opening && step[0] == '?' {
					return 0, ErrFunds
				}
				time.Sleep(time.Millisecond)
			}
			return 0, nil
		})
		later := b.method(func(_ *pouch, c entity.Ctx, arg string) (int, error) {
			steps.After(c, "t", time.Second, arg)
			return 0, nil
		})
		b.start()
		for i, c := range []struct {
			name        string
			op          script
			steps       []string
			times, gain int
			rejected    int64
		}{
			{"an upgrade behind a writer", steps, []string{"rX rY rY +X", "rY +X"}, 1, 2, 0},
			{"many upgrades", steps, []string{"rX +X"}, 100, 100, 0},
			{"one of two must stay", steps, []string{"?X -Y", "?Y -X"}, 1, -1, 1},
			{"one pair of accounts", steps, []string{"-X +Y +Y"}, 10, 10, 0},
			{"failures between successes", steps, []string{"+X +Y", "+X +Y ?X"}, 10, 20, 10},
			{"timers add to one total", later, []string{"+X"}, 20, 20, 0},
		} {
			ids := []string{fmt.Sprint("x", i), fmt.Sprint("y", i)}
			var rejected atomic.Int64
			took := allAtOnce(c.times*len(c.steps), func(n int) {
				_, err := b.run(c.op, fmt.Sprint("a", n), strings.NewReplacer("X", ids[0], "Y", ids[1]).Replace(c.steps[n%len(c.steps)]))
				if err != nil {
					equal(t, errors.Is(err, ErrFunds), true)
					rejected.Add(1)
				}
			})
			time.Sleep(2 * time.Second)
			if gain := ok(b.sum(t.Context(), b.App(0), "cy", ids)) - 2*opening; gain != c.gain || rejected.Load() != c.rejected || took >= time.Second {
				t.Errorf("%s: a gain of %d and %d rejections in %v", c.name, gain, rejected.Load(), took)
			}
		}
	})
}

func TestTransactionReadsItsKeyOnceForAllExecutions(t *testing.T) {
	onBanks(t, func(t *testing.T, b *bank) {
		var reads []int64
		b.db.listsNoKeys = true // otherwise a new key needs no read
		slow := b.transaction(func(*pouch, entity.Ctx, string) (int, error) { time.Sleep(50 * time.Millisecond); return 0, nil })
		pay := b.transaction(func(_ *pouch, c entity.Ctx, _ string) (int, error) {
			reads = append(reads, b.db.resultReads.Load())
			return b.add(c, b.typ.On(c), "ann", 1)
		})
		b.start()
		go func() { ok(b.run(slow, "ann", "")) }()
		time.Sleep(time.Millisecond)
		ok(pay(entity.WithKey(t.Context(), "k"), b.App(0), "bob", ""))
		equal(t, fmt.Sprint(reads), "[1 1]")
	})
}

// With 5 ms on each link, a hot entity that waited for each hand-over would need 10 ms for a payment.
func TestTransactionChainOverlapsItsRoundTrips(t *testing.T) {
	for _, odd := range []string{"none", "declined", "second call", "slow", "panic"} {
		t.Run(odd, func(t *testing.T) {
			onBanks(t, func(t *testing.T, b *bank) {
				hold := b.holder()
				pay := b.transaction(func(p *pouch, c entity.Ctx, how string) (int, error) {
					b.change(p, c, -1)
					n, err := b.add(c, b.typ.On(c), "bob", 1)
					switch how {
					case "declined":
						err = ErrFunds
					case "second call":
						_, err = b.add(c, b.typ.On(c), "bob", 0)
					case "slow":
						time.Sleep(300 * time.Millisecond)
					case "panic":
						panic("planned")
					}
					return n, err
				})
				b.start()
				for i := range 32 {
					ok(b.run(pay, fmt.Sprint("a", i), ""))
				}
				for i := range 2 {
					b.Network().Delay(b.Address(i), b.Address(2), 5*time.Millisecond)
					b.Network().Delay(b.Address(2), b.Address(i), 5*time.Millisecond)
				}
				fails := odd == "declined" || odd == "panic"
				balance := map[bool]int{false: 1064, true: 1063}[fails]
				var seen sync.Map
				took := payTogether(b, hold, 32, func(i int, from string) {
					n, err := b.run(pay, from, map[int]string{9: odd}[i])
					_, twice := seen.LoadOrStore(n, true)
					if twice || n > balance || (err != nil) != (fails && i == 9) {
						t.Errorf("%s has seen %d, %v", from, n, err)
					}
				})
				if took > time.Second || odd == "none" && took > 50*time.Millisecond {
					t.Errorf("the payments took %v", took)
				}
				b.expect(fmt.Sprint("1000 ", balance))
				equal(t, int(b.effects.Load()), balance-opening+map[string]int{"second call": 1}[odd])
			})
		})
	}
}
