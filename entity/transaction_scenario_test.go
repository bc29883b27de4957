//go:build full || acceptance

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

	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/workflow"
)

// expectFree checks that ann and bob answer without waiting for a lock to expire.
func (b *bank) expectFree() {
	b.t.Helper()
	for _, id := range []string{"ann", "bob"} {
		_, err := b.balance(b.t.Context(), b.App(0).WithTimeout(500*time.Millisecond), id, entity.None{})
		equal(b.t, err, nil)
	}
}

func TestTransactionThatFailsDoesNotDelayTheNext(t *testing.T) {
	onBanks(t, func(t *testing.T, b *bank) {
		failing := b.transaction(func(_ *pouch, c entity.Ctx, how string) (int, error) {
			_, _ = b.add(c, b.typ.On(c), "bob", 7)
			switch how {
			case "panic":
				panic("bug")
			case "deadline":
				<-c.Done()
			case "read":
				return b.add(c, b.typ.On(c), "bob", -7)
			}
			return 0, ErrFunds
		})
		b.start()
		for _, how := range []string{"error", "panic", "deadline", "read"} {
			_, err := failing(t.Context(), b.App(0).WithTimeout(time.Second), "ann", how)
			equal(t, err == nil, how == "read")
			_, err = b.transfer(t.Context(), b.App(0).WithTimeout(500*time.Millisecond), "ann", remittance{"bob", 1})
			equal(t, err, nil)
		}
		b.expect("996 1004")
	})
}

func TestTransactionsThatReadAndThenWriteLoseNoUpdate(t *testing.T) {
	onBanks(t, func(t *testing.T, b *bank) {
		set := entity.Method(b.typ, "set", func(p *pouch, c entity.Ctx, n int) (int, error) { b.change(p, c, n-opening-p.Gain); return n, nil })
		increment := b.transaction(func(_ *pouch, c entity.Ctx, id string) (int, error) {
			n, _ := b.balance(c, b.typ.On(c), id, entity.None{})
			n, _ = set(c, b.typ.On(c), id, n+1)
			equal(t, ok(b.balance(c, b.typ.On(c), id, entity.None{})), n)
			return n, nil
		})
		b.start()
		var callers sync.WaitGroup
		for i := range 100 {
			callers.Go(func() { ok(b.run(increment, fmt.Sprint("a", i%20), "bob")) })
		}
		callers.Wait()
		b.expect("1000 1100")
	})
}

func TestTransactionThatIsCancelledAtItsCommitHasAnUnknownOutcome(t *testing.T) {
	onBanks(t, func(t *testing.T, b *bank) {
		b.start()
		ctx, cancel := context.WithCancel(entity.WithKey(t.Context(), "k"))
		b.db.onNext(func(commit func() error) error { cancel(); time.Sleep(100 * time.Millisecond); return commit() })
		_, err := b.transfer(ctx, b.App(1), "ann", remittance{"bob", 100})
		equal(t, entity.OutcomeOf(err), entity.Unknown)
		b.expectFree()
		equal(t, ok(b.pay("k", "ann", "bob", 100)), 900)
		b.expect("900 1100")
	})
}

func TestTransactionChangesRemindersInTheOrderOfItsCalls(t *testing.T) {
	onBanks(t, func(t *testing.T, b *bank) {
		step := b.method(func(p *pouch, c entity.Ctx, how string) (int, error) {
			switch how {
			case "set":
				b.add.Remind(c, "r", deliver.After(time.Second), 1)
			case "ensure":
				b.add.EnsureReminder(c, "r", deliver.After(time.Second), 1)
			case "cancel":
				c.CancelReminder("r")
			case "delete":
				c.Delete()
			case "send":
				return 0, b.add.Send(c, b.typ.On(c), c.ID(), 1)
			case "sync":
				b.change(p, c, "x")
				return 0, c.Sync()
			case "wait":
				time.Sleep(2 * time.Second)
			case "fail":
				c.CancelReminder("r")
				return 0, ErrFunds
			}
			return 0, nil
		})
		steps := b.transaction(func(_ *pouch, c entity.Ctx, all string) (_ int, err error) {
			for how := range strings.FieldsSeq(all) {
				_, err = step(c, b.typ.On(c), "bob", how)
			}
			return 0, err
		})
		b.start()
		for _, c := range []struct {
			before, steps string
			runs          int64
		}{
			{"", "set set", 1},
			{"", "set cancel", 0},
			{"", "set delete", 0},
			{"", "delete set", 1},
			{"", "set fail", 0},
			{"", "set fail sync sync", 1},
			{"", "send delete", 1},
			{"", "set cancel ensure", 1},
			{"set", "cancel ensure", 1},
			{"set", "delete ensure", 1},
			{"set", "cancel fail", 1},
			{"set", "wait cancel", 0},
			{"set", "wait delete", 0},
			{"set", "wait set", 1},
			{"set", "wait cancel fail", 1},
		} {
			ok(b.run(step, "bob", c.before))
			_, _ = b.run(steps, "ann", c.steps)
			time.Sleep(5 * time.Second)
			equal(t, fmt.Sprint(c, b.effects.Swap(0)), fmt.Sprint(c, c.runs))
		}
	})
}

func TestTransactionOfAReminderSeesTheLatestStateAndCanDeleteItsEntity(t *testing.T) {
	onBanks(t, func(t *testing.T, b *bank) {
		var runs atomic.Int64
		settle := b.transaction(func(p *pouch, c entity.Ctx, to string) (int, error) {
			c.AfterCommit(func(context.Context) { runs.Add(1) })
			c.Delete()
			return b.add(c, b.typ.On(c), to, p.Gain)
		})
		arm := b.method(func(_ *pouch, c entity.Ctx, to string) (int, error) {
			settle.Remind(c, "r", deliver.Every(time.Second), to)
			return 0, nil
		})
		b.start()
		ok(b.run(arm, "ann", "bob"))
		ok(b.pay("", "cy", "ann", 100))
		ok(b.pay("", "cy", "ann", 100))
		time.Sleep(5 * time.Second)
		b.expect("1000 1200")
		equal(t, fmt.Sprint(runs.Load(), b.deadLetters()), "1 0")
	})
}

func TestTransactionCancelsAReminderThatWaitsForALock(t *testing.T) {
	onBanks(t, func(t *testing.T, b *bank) {
		arm := b.method(func(_ *pouch, c entity.Ctx, kind string) (int, error) {
			if kind == "plain" {
				b.add.Remind(c, "r", deliver.After(50*time.Millisecond), 1)
			} else {
				b.transfer.Remind(c, "r", deliver.After(50*time.Millisecond), remittance{"cy", 1})
			}
			return 0, nil
		})
		end := b.onBob(func(_ *pouch, c entity.Ctx, how string) (int, error) {
			switch how {
			case "delete":
				c.Delete()
			case "replace":
				b.add.Remind(c, "r", deliver.After(time.Hour), 1)
			default:
				c.CancelReminder("r")
			}
			return int(b.effects.Load()), nil
		})
		pause := b.declarePause()
		b.start()
		for _, kind := range []string{"plain", "transaction"} {
			for _, how := range []string{"delete", "replace", "cancel"} {
				ok(b.run(arm, "bob", kind))
				pause()
				before := ok(b.run(end, "ann", how))
				time.Sleep(time.Second)
				equal(t, fmt.Sprint(kind, how, b.effects.Load()), fmt.Sprint(kind, how, before))
			}
		}
	})
}

func TestTransactionStartsAndSignalsARunOnlyIfItCommits(t *testing.T) {
	onBanks(t, func(t *testing.T, b *bank) {
		goAhead := workflow.NewSignal[int]("go")
		runs := workflow.New("add", func(w workflow.Ctx, _ int) (int, error) {
			n, _ := goAhead.Wait(w, "go", time.Second)
			return workflow.Call(w, "add", b.add, "bob", 1+n)
		})
		start := b.transaction(func(_ *pouch, c entity.Ctx, id string) (int, error) {
			err := errors.Join(runs.On(c).Start(c, id, 0), goAhead.Send(c, runs.On(c), id, 10))
			if id == "fail" {
				err = ErrFunds
			}
			return 0, err
		})
		outer := b.transaction(func(_ *pouch, c entity.Ctx, id string) (int, error) { return start(c, b.typ.On(c), "ann", id) })
		b.others = append(b.others, runs)
		b.start()
		for i, op := range []script{start, outer} {
			_, err := b.run(op, "cy", "fail")
			equal(t, err, error(ErrFunds))
			ok(b.run(op, "cy", fmt.Sprint(i)))
		}
		time.Sleep(5 * time.Second)
		b.expect("1000 1022")
	})
}

func TestTransactionFailsAtOnceIfAParticipantPanicsInAnIndex(t *testing.T) {
	onBanks(t, func(t *testing.T, b *bank) {
		entity.NewIndex(b.typ, "email", func(p *pouch) ([]entity.IndexKey, int) {
			if p.Email == "bad" {
				panic("bug")
			}
			return []entity.IndexKey{{p.Email}}, 0
		})
		rename := b.onBob(func(p *pouch, c entity.Ctx, email string) (int, error) { b.change(p, c, email); return 0, nil })
		pause := b.declarePause()
		b.start()
		pause()
		var waiting sync.WaitGroup
		waiting.Go(func() { ok(b.add(t.Context(), b.App(0), "bob", 1)) })
		began := time.Now()
		_, err := b.run(rename, "ann", "bad")
		equal(t, err != nil && time.Since(began) < time.Second, true)
		waiting.Wait()
		b.expect("1000 1001")
	})
}

func TestTransactionIgnoresACallThatBeginsAfterItsMethod(t *testing.T) {
	onBanks(t, func(t *testing.T, b *bank) {
		orphan := b.transaction(func(_ *pouch, c entity.Ctx, to string) (int, error) {
			client := b.typ.On(c)
			time.AfterFunc(time.Millisecond, func() {
				_, err := b.add(c, client, to, 1)
				equal(t, entity.OutcomeOf(err), entity.NotHandled)
				equal(t, entity.OutcomeOf(b.add.Send(c, client, to, 1)), entity.NotHandled)
			})
			return 0, ErrFunds
		})
		b.start()
		for _, id := range []string{"ann", "bob"} {
			_, _ = b.run(orphan, id, "bob")
		}
		time.Sleep(time.Second)
		b.expect("1000 1000")
	})
}

func TestTransactionThatOnlyReadsCreatesNoEntity(t *testing.T) {
	onBanks(t, func(t *testing.T, b *bank) {
		remove := b.method(func(_ *pouch, c entity.Ctx, _ string) (int, error) { c.Delete(); return 0, nil })
		b.start()
		ok(b.pay("", "ann", "bob", 1))
		equal(t, ok(b.sum(t.Context(), b.App(0), "audit", []string{"bob", "nobody"})), 2001)
		ok(remove(t.Context(), b.App(0).WithTimeout(100*time.Millisecond), "bob", ""))
		var ids []string
		for id, err := range b.App(0).IDs(t.Context(), "") {
			ids = append(ids, ok(id, err))
		}
		equal(t, fmt.Sprint(ids), "[ann]")
	})
}

func TestTransactionCannotWatchWhatItHasLocked(t *testing.T) {
	onBanks(t, func(t *testing.T, b *bank) {
		watch := b.transaction(func(_ *pouch, c entity.Ctx, id string) (int, error) {
			_, _ = b.add(c, b.typ.On(c), id, 1)
			for u, err := range b.balance.Watch(c, b.typ.On(c), id, entity.None{}, 0) {
				return u.Value, err
			}
			return 0, nil
		})
		b.start()
		_, err := b.run(watch, "ann", "bob")
		equal(t, entity.OutcomeOf(err), entity.Rejected)
		b.expectFree()
		b.expect("1000 1000")
	})
}
