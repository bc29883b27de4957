package entity_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/internal/testing/tier"
	"github.com/troupe-go/troupe/persist"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

func TestTransactionTakesEffectAsAWholeOrNotAtAll(t *testing.T) {
	onBanks(t, func(t *testing.T, b *bank) {
		notify := b.method(func(_ *pouch, c entity.Ctx, to string) (int, error) {
			b.add.After(c, "timer", 0, 1)
			b.add.Remind(c, "reminder", deliver.After(time.Second), 10)
			return 0, b.add.Send(c, b.typ.On(c), to, 100)
		})
		notifying := b.transaction(func(_ *pouch, c entity.Ctx, outcome string) (int, error) {
			_, err := notify(c, b.typ.On(c), "cy", "dee")
			if outcome == "fail" {
				err = ErrFunds
			}
			return 0, err
		})
		b.start()
		equal(t, ok(b.pay("1", "ann", "bob", 400)), 600)
		equal(t, ok(b.pay("1", "ann", "bob", 400)), 600)
		_, err := b.pay("2", "ann", "bob", 200)
		equal(t, err, error(errOverfull))
		_, err = b.run(notifying, "ann", "fail")
		equal(t, err, error(ErrFunds))
		b.expect("600 1400")
		equal(t, b.effects.Load(), 2)
		ok(b.pay("", "bob", "ann", 400))
		_, err = b.pay("2", "ann", "bob", 200)
		equal(t, err, error(errOverfull))
		ok(b.run(notifying, "ann", ""))
		b.expect("1000 1000")
		equal(t, b.balances("cy", "dee"), "1011 1100")
	})
}

func TestTransactionsInOppositeDirectionsDoNotDeadlock(t *testing.T) {
	tier.Need(t, tier.Full)
	onBanks(t, func(t *testing.T, b *bank) {
		b.start()
		var callers sync.WaitGroup
		ids := []string{"ann", "bob"}
		for i := range 16 {
			callers.Go(func() {
				for range 63 {
					_, err := b.pay("", ids[i%2], ids[1-i%2], 1)
					equal(t, err, nil)
				}
			})
		}
		callers.Wait()
		b.expect("1000 1000")
		m := observe.Of(b.Node(2)).Meter("pouch")
		equal(t, [2]uint64{m.Executions.Load() - m.LockRefusals.Load(), m.Yields.Load()}, [2]uint64{8 * 63, 0})
	})
}

func TestTransactionsHaveNoWriteSkew(t *testing.T) {
	tier.Need(t, tier.Full)
	onBanks(t, func(t *testing.T, b *bank) {
		leave := b.transaction(func(p *pouch, c entity.Ctx, other string) (int, error) {
			n, err := b.balance(c, b.typ.On(c), other, entity.None{})
			if n == opening {
				b.change(p, c, -1)
			}
			return -p.Gain, err
		})
		b.start()
		for i := range 1000 {
			var left atomic.Int64
			var doctors sync.WaitGroup
			for j := range 2 {
				doctors.Go(func() { left.Add(int64(ok(b.run(leave, fmt.Sprint(i, j), fmt.Sprint(i, 1-j))))) })
			}
			doctors.Wait()
			equal(t, left.Load(), 1)
		}
	})
}

func TestTransactionKeepsEarlierCallsAfterAHandledError(t *testing.T) {
	onBanks(t, func(t *testing.T, b *bank) {
		remove := b.method(func(_ *pouch, c entity.Ctx, _ string) (int, error) { c.Delete(); return 0, nil })
		crash := b.method(func(p *pouch, c entity.Ctx, _ string) (int, error) { b.change(p, c, 7); panic("bug") })
		calls := b.transaction(func(_ *pouch, c entity.Ctx, steps string) (last int, err error) {
			for step := range strings.FieldsSeq(steps) {
				switch step {
				case "delete":
					_, err = remove(c, b.typ.On(c), "bob", "")
				case "panic":
					_, err = crash(c, b.typ.On(c), "bob", "")
				case "overfill":
					_, err = b.add(c, b.typ.On(c), "bob", 9000)
				default:
					last, err = b.add(entity.WithKey(c, strings.TrimPrefix(step, "+")), b.typ.On(c), "bob", 1)
				}
			}
			return last, err
		})
		b.start()
		equal(t, ok(b.run(calls, "ann", "+ overfill panic +")), 1002)
		equal(t, ok(b.run(calls, "ann", "+a +b +c +d +e +f +g +h +i +j +a")), 1003)
		equal(t, ok(b.run(calls, "ann", "+a +b +j"+strings.Repeat(" +", 40))), 1052)
		_, err := b.run(calls, "ann", "+ delete +k overfill")
		equal(t, err, error(errOverfull))
		b.expect("1000 1052")
		equal(t, ok(b.run(calls, "ann", "+ delete +k overfill +")), 1002)
		b.expect("1000 1002")
		events := ok(b.db.Load(t.Context(), driver.TypeID{Cluster: b.Node(0).Name(), Type: "pouch"}, []driver.Query{{Entity: "bob", Limit: 100}}))[0].Events
		equal(t, len(events) <= 2, true)
	})
}

func TestTransactionsNest(t *testing.T) {
	onBanks(t, func(t *testing.T, b *bank) {
		payThenFail := b.transaction(func(_ *pouch, c entity.Ctx, to string) (int, error) {
			_, _ = b.add(c, b.typ.On(c), to, 5)
			return 0, ErrFunds
		})
		ignoring := b.transaction(func(_ *pouch, c entity.Ctx, _ string) (int, error) {
			_, _ = payThenFail(c, b.typ.On(c), "ann", "bob")
			return 0, nil
		})
		outer := b.transaction(func(_ *pouch, c entity.Ctx, to string) (int, error) {
			_, _ = b.transfer(c, b.typ.On(c), "ann", remittance{"bob", 900})
			return b.transfer(c, b.typ.On(c), "ann", remittance{to, 100})
		})
		b.start()
		equal(t, ok(b.run(outer, "cy", "bob")), 900)
		_, err := b.run(outer, "cy", "cy")
		equal(t, errors.Is(err, entity.ErrCycle), true)
		_, err = b.run(ignoring, "cy", "")
		equal(t, err, error(ErrFunds))
		b.expect("900 1100")
	})
}

func TestTransactionGivesWayToAPlainCall(t *testing.T) {
	for _, how := range []string{"call", "message", "timer", "reminder"} {
		onBanks(t, func(t *testing.T, b *bank) {
			plain := b.method(func(_ *pouch, c entity.Ctx, to string) (int, error) {
				time.Sleep(100 * time.Millisecond)
				return b.add(entity.Repeatable(c), b.typ.On(c), to, 1)
			})
			later := b.method(func(_ *pouch, c entity.Ctx, to string) (_ int, err error) {
				switch how {
				case "timer":
					b.transfer.After(c, "t", 0, remittance{to, 100})
				case "reminder":
					b.transfer.Remind(c, "r", deliver.After(time.Millisecond), remittance{to, 100})
				default:
					err = b.transfer.Send(c, b.typ.On(c), c.ID(), remittance{to, 100})
				}
				return 0, err
			})
			b.start()
			go func() { ok(b.run(plain, "ann", "bob")) }()
			time.Sleep(10 * time.Millisecond)
			if how == "call" {
				ok(b.pay("", "bob", "ann", 100))
			} else {
				ok(b.run(later, "bob", "ann"))
			}
			time.Sleep(500 * time.Millisecond)
			equal(t, fmt.Sprint(how, b.effects.Load(), observe.Of(b.Node(2)).Meter("pouch").Yields.Load() > 0), how+"3 true")
			b.expect("1100 901")
		})
	}
}

func TestTransactionGetsItsTurnAtAnEntityWithABacklog(t *testing.T) {
	for _, through := range []string{"", "cy"} {
		onBanks(t, func(t *testing.T, b *bank) {
			var slow script
			slow = b.method(func(_ *pouch, c entity.Ctx, other string) (int, error) {
				if other != "" {
					return slow(entity.Repeatable(c), b.typ.On(c), other, "")
				}
				time.Sleep(300 * time.Millisecond)
				return 0, nil
			})
			b.start()
			for range 100 {
				equal(t, slow.Tell(t.Context(), b.App(0), "bob", through), nil)
			}
			time.Sleep(time.Second)
			began := time.Now()
			ok(b.pay("", "ann", "bob", 1))
			equal(t, time.Since(began) < 2*time.Second, true)
		})
	}
}

func TestTransactionThatTakesTooLongFailsAndIsReported(t *testing.T) {
	onBanks(t, func(t *testing.T, b *bank) {
		slow := b.transaction(func(_ *pouch, c entity.Ctx, to string) (int, error) {
			defer time.Sleep(20 * time.Second)
			return b.add(c, b.typ.On(c), to, 1)
		})
		b.start()
		var callers sync.WaitGroup
		callers.Go(func() {
			_, err := b.run(slow, "cy", "bob")
			equal(t, errors.Is(err, entity.ErrTemporary), true)
		})
		callers.Go(func() {
			time.Sleep(3 * time.Second)
			b.expectWait(1, "transfer of pouch/ann waits for pouch/bob: it is locked by script1 of pouch/cy")
			b.expectWait(2, "pouch/bob is locked by script1 of pouch/cy")
		})
		time.Sleep(100 * time.Millisecond)
		began := time.Now()
		ok(b.pay("", "ann", "bob", 100))
		equal(t, time.Since(began) < 7*time.Second, true)
		callers.Wait()
		b.expect("900 1100")
		b.expectWait(1, "[]")
	})
}

func TestTransactionSwapsUniqueKeys(t *testing.T) {
	onBanks(t, func(t *testing.T, b *bank) {
		byEmail := entity.NewIndex(b.typ, "email", func(p *pouch) ([]entity.IndexKey, int) { return []entity.IndexKey{{p.Email}}, 0 }).Unique()
		rename := b.method(func(p *pouch, c entity.Ctx, email string) (int, error) { b.change(p, c, email); return 0, nil })
		both := b.transaction(func(p *pouch, c entity.Ctx, emails string) (int, error) {
			b.change(p, c, emails[:1])
			return rename(c, b.typ.On(c), "bob", emails[1:])
		})
		b.start()
		ok(b.run(rename, "cy", "c"))
		ok(b.run(both, "ann", "ab"))
		ok(b.run(both, "ann", "ba"))
		for _, emails := range []string{"xx", "xc", "cx"} {
			_, err := both.CallDurable(t.Context(), b.App(1), "ann", emails)
			equal(t, errors.Is(err, entity.ErrDuplicate) && entity.OutcomeOf(err) == entity.Rejected, true)
		}
		equal(t, ok(idsIn(t.Context(), byEmail, b.App(0), prefix())), "bob ann cy")
		ok(b.run(both, "ann", "xy"))
		equal(t, ok(idsIn(t.Context(), byEmail, b.App(0), prefix())), "cy ann bob")
	})
}

func TestTransactionLimitsAndMisuse(t *testing.T) {
	onBanks(t, func(t *testing.T, b *bank) {
		memory := entity.InMemory[int]("memory")
		touch := entity.Method(memory, "touch", func(*int, entity.Ctx, int) (int, error) { return 0, nil })
		grow := b.method(func(p *pouch, c entity.Ctx, _ string) (int, error) {
			time.Sleep(10 * time.Millisecond)
			b.change(p, c, strings.Repeat("x", 900<<10))
			return 0, nil
		})
		misuse := b.transaction(func(_ *pouch, c entity.Ctx, how string) (_ int, err error) {
			_, _ = b.add(c, b.typ.On(c), "bob", 1)
			var calls sync.WaitGroup
			switch how {
			case "memory":
				return touch(c, memory.On(c), "a", 0)
			case "large":
				for i := range 5 {
					calls.Go(func() { _, _ = grow(c, b.typ.On(c), fmt.Sprint("\xff", i), "") })
				}
				calls.Wait()
			case "outliving":
				calls.Go(func() { _, _ = grow(context.WithoutCancel(c), b.typ.On(c), "bob", "") })
				time.Sleep(time.Millisecond)
			default:
				panic("bug")
			}
			return 0, nil
		})
		b.others = append(b.others, memory)
		b.start()
		for how, want := range map[string]error{"memory": entity.ErrNotDurable, "large": persist.ErrTooLarge, "outliving": entity.ErrTemporary, "panic": nil} {
			_, err := b.run(misuse, "ann", how)
			if err == nil || want != nil && !errors.Is(err, want) {
				t.Errorf("%s: %v", how, err)
			}
			equal(t, ok(b.balance(t.Context(), b.App(0).WithTimeout(100*time.Millisecond), "bob", entity.None{})), opening)
		}
		var ids []string
		for i := range 100 {
			ids = append(ids, fmt.Sprint(i))
		}
		equal(t, ok(b.sum(t.Context(), b.App(0), "audit", ids[:99])), 99*opening)
		_, err := b.sum(t.Context(), b.App(0), "audit", ids)
		equal(t, errors.Is(err, persist.ErrTooLarge) && entity.OutcomeOf(err) == entity.Rejected, true)
	})
}

func TestTransactionNeedsADurableType(t *testing.T) {
	n := ok(troupe.Start(t.Context(), troupe.Config{Store: store.NewMemory()}))
	defer n.Kill()
	typ := entity.InMemory[int]("a")
	entity.Transaction(typ, "t", func(*int, entity.Ctx, int) (int, error) { return 0, nil })
	_, err := typ.Join(n)
	equal(t, errors.Is(err, entity.ErrNotDurable), true)
}

func TestTransactionEndsACallAtItsClientsTimeout(t *testing.T) {
	onBanks(t, func(t *testing.T, b *bank) {
		slow := b.method(func(p *pouch, c entity.Ctx, _ string) (int, error) {
			b.change(p, c, 1)
			time.Sleep(400 * time.Millisecond)
			return 0, nil
		})
		impatient := b.transaction(func(_ *pouch, c entity.Ctx, to string) (int, error) {
			return slow(c, b.typ.On(c).WithTimeout(100*time.Millisecond), to, "")
		})
		b.start()
		_, err := b.run(impatient, "ann", "bob")
		equal(t, errors.Is(err, entity.ErrTemporary), true)
		b.expect("1000 1000")
	})
}
