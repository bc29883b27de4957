//go:build full || acceptance

package entity_test

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/troupetest"
)

// A payroll has payers whose method credits the payee "bob" with a nested call, on three nodes.
type payroll struct {
	*troupetest.Cluster[*entity.Client[int]] // of the payers

	t              *testing.T
	payers, payees *entity.Type[int]
	pay, credit    entity.Op[int, int, int]
	paid           entity.Op[int, entity.Result[int], int] // pay, as the method for a result
	run            entity.Op[int, int, int]                // runs body
	balance        entity.ViewOp[int, int, int]
	body           func(entity.Ctx) error
	afterCredit    func(entity.Ctx) error // may be nil
	payeeClient    *entity.Client[int]    // of node 0
}

func newPayroll(t *testing.T, payerTTL, payeeTTL time.Duration) *payroll {
	p := &payroll{
		t: t, payers: entity.Stored[int]("payer", entity.KeyTTL(payerTTL)), payees: entity.Stored[int]("payee", entity.KeyTTL(payeeTTL)),
	}
	p.credit = entity.Method(p.payees, "credit", func(sum *int, _ entity.Ctx, n int) (int, error) {
		*sum += n
		return *sum, nil
	})
	p.balance = entity.View(p.payees, "balance", func(sum *int, _ int) (int, error) { return *sum, nil })
	p.pay = entity.Method(p.payers, "pay", p.payBob)
	p.paid = entity.Method(p.payers, "paid", func(sum *int, c entity.Ctx, _ entity.Result[int]) (int, error) { return p.payBob(sum, c, 1) })
	p.run = entity.Method(p.payers, "run", func(sum *int, c entity.Ctx, _ int) (int, error) {
		*sum++
		return *sum, p.body(c)
	})
	return p
}

func (p *payroll) payBob(sum *int, c entity.Ctx, n int) (int, error) {
	*sum -= n
	_, err := p.credit(entity.WithKey(c, c.Key("credit")), p.payees.On(c), "bob", n)
	if err == nil && p.afterCredit != nil {
		err = p.afterCredit(c)
	}
	return *sum, err
}

func (p *payroll) start(nodes int, more ...entity.Joinable) {
	db := store.NewMemory()
	p.Cluster = troupetest.New(p.t, nodes, func(n *troupe.Node) (*entity.Client[int], error) {
		ctx, err := entity.Join(p.t.Context(), n, entity.Sharding{Shards: 6}, append(more, p.payers, p.payees)...)
		if p.payeeClient == nil {
			p.payeeClient = p.payees.From(ctx)
		}
		return p.payers.From(ctx), err
	}, func(_ int, c *troupe.Config) { c.Store = db })
}

// inMethod runs f in a method of a payer.
func (p *payroll) inMethod(id string, f func(entity.Ctx) error) error {
	p.body = f
	_, err := p.run(p.t.Context(), p.App(0), id, 0)
	return err
}

func (p *payroll) expectBalance(want int) {
	p.t.Helper()
	equal(p.t, ok(p.balance(p.t.Context(), p.payeeClient, "bob", 0)), want)
}

// remotePayer returns a payer that is not on node 0.
func (p *payroll) remotePayer() string {
	for i := 0; ; i++ {
		id := fmt.Sprint("ann", i)
		equal(p.t, p.inMethod(id, func(entity.Ctx) error { return nil }), nil)
		if p.Index(p.App(0).Region().Why(p.t.Context(), id).Home) != 0 {
			return id
		}
	}
}

// waysToPay has each way to run a payer's method once. n counts the payments of a test.
var waysToPay = map[string]func(p *payroll, id string, n int) error{
	"call": func(p *payroll, id string, _ int) error { return errorOf(p.pay(p.t.Context(), p.App(0), id, 1)) },
	"call with a key": func(p *payroll, id string, n int) error {
		return errorOf(p.pay(entity.WithKey(p.t.Context(), fmt.Sprint(n)), p.App(0), id, 1))
	},
	"tell":            func(p *payroll, id string, _ int) error { return p.pay.Tell(p.t.Context(), p.App(0), id, 1) },
	"durable message": func(p *payroll, id string, _ int) error { return p.pay.SendDurable(p.t.Context(), p.App(0), id, 1) },
	"durable message with a key": func(p *payroll, id string, n int) error {
		return p.pay.SendDurable(entity.WithKey(p.t.Context(), fmt.Sprint(n)), p.App(0), id, 1)
	},
	"durable call": func(p *payroll, id string, _ int) error {
		return errorOf(p.pay.CallDurable(p.t.Context(), p.App(0), id, 1))
	},
	"reminder": func(p *payroll, id string, _ int) error {
		return p.inMethod(id, func(c entity.Ctx) error {
			p.pay.Remind(c, "pay", deliver.After(time.Second), 1)
			return nil
		})
	},
	"request": func(p *payroll, id string, _ int) error {
		return p.inMethod("requester", func(c entity.Ctx) error {
			c.CancelTask(entity.Request(c, p.pay, id, 1, p.paid)) // only its result is dropped
			return nil
		})
	},
	"result": func(p *payroll, id string, _ int) error {
		return p.inMethod(id, func(c entity.Ctx) error {
			entity.Request(c, p.credit, "another payee", 1, p.paid)
			return nil
		})
	},
}

func TestANestedWriteWithoutAKeyFailsItsMethod(t *testing.T) {
	bubble(t, "", func(t *testing.T) {
		p := newPayroll(t, 0, 0)
		p.start(1)
		keyed := entity.WithKey(t.Context(), "outer")
		p.body = func(c entity.Ctx) error {
			_, err := p.credit(context.WithoutCancel(c), p.payees.On(c), "bob", 1)
			equal(t, entity.OutcomeOf(err), entity.NotHandled)
			return nil // ignoring the error does not help
		}
		_, err := p.run(keyed, p.App(0), "ann", 0)
		equal(t, errors.Is(err, entity.ErrKeyRequired), true)
		contains(t, err, "run of payer calls credit of payee", "c.Key", "Repeatable")
		p.expectBalance(0)

		p.body = func(c entity.Ctx) error { return errorOf(p.credit(entity.Repeatable(c), p.payees.On(c), "bob", 1)) }
		equal(t, ok(p.run(keyed, p.App(0), "ann", 0)), 1) // the refused attempt has kept neither its change nor its key
		p.expectBalance(1)
	})
}

func TestOtherNestedCallsNeedNoKey(t *testing.T) {
	bubble(t, "", func(t *testing.T) {
		p, rooms := newPayroll(t, 0, 0), entity.InMemory[int]("room")
		creditBob := func(_ *int, c entity.Ctx, n int) (int, error) { return p.credit(c, p.payees.On(c), "bob", n) }
		fromMemory, inTransaction := entity.Method(rooms, "credit", creditBob), entity.Transaction(p.payers, "transfer", creditBob)
		p.start(1, rooms)
		ok(inTransaction(t.Context(), p.App(0), "ann", 1))
		equal(t, p.inMethod("ann", func(c entity.Ctx) error {
			return errors.Join(errorOf(fromMemory(c, rooms.On(c), "lobby", 1)), errorOf(p.balance(c, p.payees.On(c), "bob", 0)))
		}), nil)
		p.expectBalance(2)
	})
}

func TestANestedCallWithADerivedKeySurvivesACrash(t *testing.T) {
	for way, pay := range waysToPay {
		bubble(t, way, func(t *testing.T) {
			p, credited := newPayroll(t, 0, 0), make(chan troupe.ID)
			var runs atomic.Int64
			p.afterCredit = func(c entity.Ctx) error {
				if runs.Add(1) > 1 {
					return nil
				}
				credited <- c.Node()
				<-c.Done()
				return c.Err()
			}
			p.start(3)
			id := p.remotePayer()
			go func() { equal(t, pay(p, id, 0), nil) }()
			p.Kill(p.Index(<-credited))
			time.Sleep(time.Minute)
			equal(t, runs.Load(), 2)
			p.expectBalance(1)
		})
	}
}

func TestEachCallDerivesItsOwnKeys(t *testing.T) {
	for way, pay := range waysToPay {
		bubble(t, way, func(t *testing.T) {
			p := newPayroll(t, 0, 0)
			p.start(1)
			for n := range 4 {
				equal(t, pay(p, fmt.Sprint("ann", n%2), n/2), nil) // two payers with the same outer keys
				time.Sleep(5 * time.Second)
			}
			p.expectBalance(4)
		})
	}
}

func TestEachOccurrenceDerivesItsOwnKeys(t *testing.T) {
	for name, schedule := range map[string]func(*payroll, entity.Ctx){
		"reminder": func(p *payroll, c entity.Ctx) { p.pay.EnsureReminder(c, "pay", deliver.Every(10*time.Second), 1) },
		"timer":    func(p *payroll, c entity.Ctx) { p.pay.Every(c, "pay", 10*time.Second, 1) },
		"reminder that sets itself for the same time": func(p *payroll, c entity.Ctx) {
			at, left := deliver.At(time.Now()), 2
			p.afterCredit = func(c entity.Ctx) error {
				if left > 0 {
					left--
					p.pay.Remind(c, "pay", at, 1)
				}
				return nil
			}
			p.pay.Remind(c, "pay", at, 1)
		},
	} {
		bubble(t, name, func(t *testing.T) {
			p := newPayroll(t, 0, 0)
			p.start(1)
			equal(t, p.inMethod("ann", func(c entity.Ctx) error {
				schedule(p, c)
				return nil
			}), nil)
			time.Sleep(35 * time.Second)
			p.expectBalance(3)
		})
	}
}

func TestARetriedDeadLetterKeepsItsDerivedKeys(t *testing.T) {
	ways := map[string]func(*payroll, string, int) error{
		"repeating reminder": func(p *payroll, id string, _ int) error {
			return p.inMethod(id, func(c entity.Ctx) error {
				p.pay.Remind(c, "pay", deliver.Every(4*time.Minute), 1)
				return nil
			})
		},
	}
	for _, way := range []string{"durable message", "durable message with a key", "reminder", "result"} {
		ways[way] = waysToPay[way]
	}
	for way, pay := range ways {
		bubble(t, way, func(t *testing.T) {
			p := newPayroll(t, 0, 0)
			var fixed, paid atomic.Bool
			p.afterCredit = func(entity.Ctx) error {
				if !fixed.Load() {
					return errors.New("a bug")
				}
				paid.Store(true)
				return nil
			}
			p.start(1)
			equal(t, pay(p, "ann", 0), nil)
			time.Sleep(6 * time.Minute)
			fixed.Store(true)
			for _, letter := range ok(deliver.DeadLetters(t.Context(), p.Node(0), 0, 10)) {
				equal(t, deliver.Retry(t.Context(), p.Node(0), letter.ID), nil)
			}
			time.Sleep(time.Minute)
			equal(t, paid.Load(), true)
			p.expectBalance(1)
		})
	}
}

func TestADerivedKeyExpiresWithTheOuterKey(t *testing.T) {
	const short, long = time.Hour, 48 * time.Hour
	for name, declare := range map[string]func(*payroll) entity.Op[int, int, int]{
		"method":      func(p *payroll) entity.Op[int, int, int] { return p.pay },
		"transaction": func(p *payroll) entity.Op[int, int, int] { return entity.Transaction(p.payers, "transfer", p.payBob) },
		"two calls deep": func(p *payroll) entity.Op[int, int, int] {
			forward := entity.Method(p.payees, "forward", p.payBob)
			return entity.Method(p.payers, "begin", func(_ *int, c entity.Ctx, n int) (int, error) {
				return forward(entity.WithKey(c, c.Key("forward")), p.payees.On(c), "broker", n)
			})
		},
	} {
		bubble(t, "a new call: "+name, func(t *testing.T) {
			p, keyed := newPayroll(t, short, long), entity.WithKey(t.Context(), "outer")
			pay := declare(p)
			p.start(1)
			ok(pay(keyed, p.App(0), "ann", 1))
			time.Sleep(2 * short)
			ok(pay(keyed, p.App(0), "ann", 1))
			p.expectBalance(2)
		})
	}
	bubble(t, "a message that the method sends itself with its own key", func(t *testing.T) {
		p := newPayroll(t, short, long)
		p.afterCredit = func(c entity.Ctx) error {
			return p.pay.SendAt(entity.WithKey(c, "rent"), p.payers.On(c), c.ID(), time.Now().Add(short), 1)
		}
		p.start(1)
		ok(p.pay(entity.WithKey(t.Context(), "rent"), p.App(0), "ann", 1))
		time.Sleep(2*short + time.Minute)
		p.expectBalance(3)
	})
	bubble(t, "a late retry", func(t *testing.T) {
		p, keyed := newPayroll(t, long, short), entity.WithKey(t.Context(), "outer")
		p.afterCredit = func(entity.Ctx) error { return entity.ErrTemporary }
		p.start(1)
		equal(t, entity.OutcomeOf(errorOf(p.pay(keyed, p.App(0), "ann", 1))), entity.Unknown)
		time.Sleep(2 * short)
		p.afterCredit = nil
		ok(p.pay(keyed, p.App(0), "ann", 1))
		p.expectBalance(1)
	})
}

func TestADerivedKeyOutlastsTheRetriesOfAStoredMessage(t *testing.T) {
	for _, way := range []string{"durable message", "reminder", "request", "result"} {
		bubble(t, way, func(t *testing.T) {
			p := newPayroll(t, time.Hour, time.Hour)
			p.start(1)
			recovery := time.Now().Add(90 * time.Minute)
			p.afterCredit = func(entity.Ctx) error {
				if time.Now().Before(recovery) {
					return entity.ErrTemporary
				}
				return nil
			}
			equal(t, waysToPay[way](p, "ann", 0), nil)
			time.Sleep(2 * time.Hour)
			p.expectBalance(1)
		})
	}
}

func TestAMessageWithAKeyIsNotRetriedBeyondItsDerivedKey(t *testing.T) {
	for ttl, wantLetters := range map[time.Duration]int{time.Hour: 1, 2 * time.Hour: 0} {
		bubble(t, ttl.String(), func(t *testing.T) {
			p := newPayroll(t, ttl, ttl)
			p.start(1)
			recovery := time.Now().Add(90 * time.Minute)
			var paid atomic.Int64
			p.afterCredit = func(entity.Ctx) error {
				if time.Now().Before(recovery) {
					return entity.ErrTemporary
				}
				paid.Add(1)
				return nil
			}
			equal(t, waysToPay["durable message with a key"](p, "ann", 0), nil)
			time.Sleep(100 * time.Minute)
			p.expectBalance(1)
			letters := ok(deliver.DeadLetters(t.Context(), p.Node(0), 0, 10))
			equal(t, len(letters), wantLetters)
			for _, letter := range letters {
				contains(t, errors.New(letter.Error), "pay of payer calls credit of payee", "longer than KeyTTL")
				equal(t, deliver.Retry(t.Context(), p.Node(0), letter.ID), nil)
			}
			time.Sleep(time.Minute)
			equal(t, paid.Load(), 1)
		})
	}
}
