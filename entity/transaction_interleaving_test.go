//go:build full || acceptance

package entity_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/troupe-go/troupe/entity"
)

// declarePause returns a function that keeps bob busy for 200 ms, and returns after half of that.
func (b *bank) declarePause() func() {
	pause := b.method(func(*pouch, entity.Ctx, string) (int, error) { time.Sleep(200 * time.Millisecond); return 0, nil })
	return func() {
		equal(b.t, pause.Tell(b.t.Context(), b.App(0), "bob", ""), nil)
		time.Sleep(100 * time.Millisecond)
	}
}

// onBob declares a transaction that runs f as a method of bob.
func (b *bank) onBob(f scriptFunc) script {
	method := b.method(f)
	return b.transaction(func(_ *pouch, c entity.Ctx, arg string) (int, error) { return method(c, b.typ.On(c), "bob", arg) })
}

func TestTransactionEndsATimerThatIsAlreadyDue(t *testing.T) {
	onBanks(t, func(t *testing.T, b *bank) {
		arm := b.method(func(_ *pouch, c entity.Ctx, kind string) (int, error) {
			if kind == "plain" {
				b.add.After(c, "t", 50*time.Millisecond, 1)
			} else {
				b.transfer.After(c, "t", 50*time.Millisecond, remittance{"cy", 1})
			}
			return 0, nil
		})
		end := b.onBob(func(_ *pouch, c entity.Ctx, how string) (int, error) {
			switch how {
			case "delete":
				c.Delete()
			case "replace":
				b.add.After(c, "t", time.Hour, 1)
			default:
				c.Cancel("t")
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
				equal(t, int(b.effects.Load()), before)
			}
		}
	})
}

func TestTransactionGivesWayToACallAfterACommit(t *testing.T) {
	onBanks(t, func(t *testing.T, b *bank) {
		calling := b.onBob(func(_ *pouch, c entity.Ctx, id string) (int, error) {
			c.AfterCommit(func(context.Context) { b.balances(id) })
			return 0, nil
		})
		pause := b.declarePause()
		b.start()
		pause()
		equal(t, calling.SendDurable(t.Context(), b.App(0), "cy", "ann"), nil)
		time.Sleep(50 * time.Millisecond)
		equal(t, ok(b.transfer(t.Context(), b.App(0).WithTimeout(2*time.Second), "ann", remittance{"bob", 1})), 999)
	})
}

func TestTransactionThatIsRejectedAtASlowCommitDoesNotRunAgain(t *testing.T) {
	onBanks(t, func(t *testing.T, b *bank) {
		entity.NewIndex(b.typ, "email", func(p *pouch) ([]entity.IndexKey, int) { return []entity.IndexKey{{p.Email}}, 0 }).Unique()
		rename := b.method(func(p *pouch, c entity.Ctx, email string) (int, error) { b.change(p, c, email); return 0, nil })
		take := b.transaction(func(p *pouch, c entity.Ctx, email string) (int, error) {
			b.change(p, c, email)
			return b.add(c, b.typ.On(c), "bob", 100)
		})
		b.start()
		ok(b.run(rename, "ann", "x"))
		b.balances("cy", "bob")
		b.db.onNext(func(refused func() error) error {
			b.db.onNext(func(rejection func() error) error {
				ok(b.run(rename, "ann", "y"))
				time.Sleep(30 * time.Millisecond)
				return rejection()
			})
			return refused()
		})
		_, err := take.CallDurable(t.Context(), b.App(0), "cy", "x")
		equal(t, errors.Is(err, entity.ErrDuplicate), true)
		b.expect("1000 1000")
	})
}

func TestTransactionIsSentOnlyIfAnInMemoryMethodSucceeds(t *testing.T) {
	onBanks(t, func(t *testing.T, b *bank) {
		typ := entity.InMemory[int]("memory")
		send := entity.Method(typ, "send", func(_ *int, c entity.Ctx, cents int) (int, error) {
			pouches := b.typ.On(c)
			c.AfterCommit(func(ctx context.Context) {
				equal(t, b.transfer.SendDurable(ctx, pouches, "ann", remittance{"bob", cents}), nil)
			})
			if cents > 1 {
				return 0, ErrFunds
			}
			return 0, nil
		})
		b.start()
		senders := ok(typ.Join(b.Node(0)))
		ok(send(t.Context(), senders, "a", 1))
		_, err := send(t.Context(), senders, "a", 100)
		equal(t, err, error(ErrFunds))
		time.Sleep(time.Second)
		b.expect("999 1001")
	})
}

func TestTransactionWithABrokenParticipantBecomesADeadLetter(t *testing.T) {
	onBanks(t, func(t *testing.T, b *bank) {
		typ := entity.Stored[int]("broken")
		entity.OnActivate(typ, func(*int, entity.Ctx) (func(), error) { return nil, errors.New("broken") })
		touch := entity.Method(typ, "touch", func(*int, entity.Ctx, int) (int, error) { return 0, nil })
		touching := b.transaction(func(_ *pouch, c entity.Ctx, id string) (int, error) { return touch(c, typ.On(c), id, 0) })
		b.others = append(b.others, typ)
		b.start()
		equal(t, touching.SendDurable(t.Context(), b.App(0), "ann", "a"), nil)
		equal(t, ok(b.add.CallDurable(t.Context(), b.App(0).WithTimeout(10*time.Minute), "ann", 1)), 1001)
		equal(t, b.deadLetters(), 1)
	})
}

func TestTransactionThatIsUndoneLeavesWhatOnActivateHasOpened(t *testing.T) {
	type holder struct {
		Uses int
		Open bool `cbor:"-"`
	}
	onBanks(t, func(t *testing.T, b *bank) {
		typ := entity.Stored[holder]("holder")
		entity.OnActivate(typ, func(h *holder, _ entity.Ctx) (func(), error) { h.Open = true; return nil, nil })
		use := entity.Method(typ, "use", func(h *holder, _ entity.Ctx, fail bool) (int, error) {
			equal(t, h.Open, true)
			h.Uses++
			if fail {
				return 0, ErrFunds
			}
			return h.Uses, nil
		})
		using := func(_ *pouch, c entity.Ctx, how string) (int, error) {
			_, _ = use(entity.Repeatable(c), typ.On(c), "a", how == "fail")
			return 0, ErrFunds
		}
		ops := []script{b.method(using), b.transaction(using)}
		b.others = append(b.others, typ)
		b.start()
		for _, op := range ops {
			for _, how := range []string{"", "fail", ""} {
				_, err := b.run(op, "ann", how)
				equal(t, err, error(ErrFunds))
			}
		}
	})
}

func TestTransactionGivesWayToOnActivateAfterAnotherTransaction(t *testing.T) {
	onBanks(t, func(t *testing.T, b *bank) {
		seats := entity.Stored[int]("seat")
		entity.OnActivate(seats, func(_ *int, c entity.Ctx) (func(), error) {
			_, err := b.balance(c, b.typ.On(c), "ann", entity.None{})
			return nil, err
		})
		hold := entity.Method(seats, "hold", func(n *int, _ entity.Ctx, _ int) (int, error) { *n++; return *n, nil }).Creates()
		pause := entity.Method(seats, "pause", func(*int, entity.Ctx, int) (int, error) { time.Sleep(200 * time.Millisecond); return 0, nil }).Creates()
		book := b.transaction(func(_ *pouch, c entity.Ctx, id string) (int, error) { return hold(c, seats.On(c), id, 0) })
		b.start()
		client := ok(seats.Join(b.Node(0)))
		ok(seats.Join(b.Node(1)))
		ok(seats.Join(b.Node(2)))
		time.Sleep(time.Second)
		ok(pause(t.Context(), client, "1", 0))
		equal(t, pause.Tell(t.Context(), client, "1", 0), nil)
		time.Sleep(50 * time.Millisecond)
		equal(t, book.SendDurable(t.Context(), b.App(0), "cy", "1"), nil) // it creates the seat while ann's request waits
		time.Sleep(50 * time.Millisecond)
		n, err := book(t.Context(), b.App(0).WithTimeout(2*time.Second), "ann", "1")
		equal(t, err, nil)
		equal(t, n, 2)
	})
}

func TestTransactionHoldsNoLockWhileItsEntityIsActivatedAgain(t *testing.T) {
	type till struct {
		Sales int
		Open  bool `cbor:"-"`
	}
	for _, undone := range []string{"its execution", "another transaction"} {
		onBanks(t, func(t *testing.T, b *bank) {
			tills := entity.Stored[till]("till")
			entity.OnActivate(tills, func(s *till, c entity.Ctx) (func(), error) {
				s.Open = true
				_, err := b.balance(c, b.typ.On(c), "bob", entity.None{})
				return nil, err
			})
			count := entity.Method(tills, "count", func(s *till, _ entity.Ctx, n int) (int, error) { s.Sales += n; return s.Sales, nil })
			sell := entity.Transaction(tills, "sell", func(s *till, c entity.Ctx, n int) (int, error) {
				s.Sales += n
				return b.add(c, b.typ.On(c), "bob", 1)
			})
			holding := b.onBob(func(*pouch, entity.Ctx, string) (int, error) { time.Sleep(200 * time.Millisecond); return 0, nil })
			failing := b.transaction(func(_ *pouch, c entity.Ctx, id string) (int, error) {
				_, _ = count(c, tills.On(c), id, 1)
				time.Sleep(200 * time.Millisecond)
				return 0, ErrFunds
			})
			b.start()
			client := ok(tills.Join(b.Node(0)))
			ok(tills.Join(b.Node(1)))
			ok(tills.Join(b.Node(2)))
			time.Sleep(time.Second)
			ok(count(t.Context(), client, "1", 1))
			equal(t, holding.SendDurable(t.Context(), b.App(0), "ann", ""), nil)
			time.Sleep(50 * time.Millisecond)
			sales := 1
			if undone == "another transaction" {
				sales = 0
				time.AfterFunc(50*time.Millisecond, func() { _, _ = b.run(failing, "cy", "1") })
			}
			_, err := sell(t.Context(), client.WithTimeout(2*time.Second), "1", sales)
			equal(t, fmt.Sprint(undone, err), fmt.Sprint(undone, nil))
			b.expect("1000 1001")
		})
	}
}

func TestTransactionGivesWayToACallAfterACommitOfItsOwnEntity(t *testing.T) {
	onBanks(t, func(t *testing.T, b *bank) {
		holding := b.onBob(func(*pouch, entity.Ctx, string) (int, error) { time.Sleep(200 * time.Millisecond); return 0, nil })
		callLater := b.method(func(_ *pouch, c entity.Ctx, id string) (int, error) {
			c.AfterCommit(func(context.Context) { time.Sleep(200 * time.Millisecond); b.balances(id) })
			return 0, nil
		})
		calling := b.transaction(func(_ *pouch, c entity.Ctx, id string) (int, error) { return callLater(c, b.typ.On(c), "cy", id) })
		b.start()
		b.balances("boss")
		equal(t, holding.SendDurable(t.Context(), b.App(0), "ann", ""), nil)
		time.Sleep(50 * time.Millisecond)
		time.AfterFunc(50*time.Millisecond, func() { ok(b.run(calling, "boss", "bob")) }) // while cy waits for bob's lock
		_, err := b.transfer(t.Context(), b.App(0).WithTimeout(2*time.Second), "cy", remittance{"bob", 1})
		equal(t, err, nil)
		b.expect("1000 1001")
	})
}
