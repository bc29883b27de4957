//go:build full || acceptance

package entity_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/gateway"
	"github.com/troupe-go/troupe/projection"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/workflow"
)

func TestTransactionOverTwoTypesWithATaskAndAProjection(t *testing.T) {
	onBanks(t, func(t *testing.T, b *bank) {
		stocks := entity.EventSourced("stock", func(n *int, e any) { *n += e.(int) }, entity.Event[int]("changed"))
		task := entity.NewTask[int, int]("pack")
		var tasks, results, events atomic.Int64
		packed := entity.Method(stocks, "packed", func(*int, entity.Ctx, entity.Result[int]) (int64, error) { return results.Add(1), nil })
		change := entity.Method(stocks, "change", func(n *int, c entity.Ctx, by int) (int, error) {
			c.Emit(by)
			if *n < 0 {
				return 0, ErrFunds
			}
			if by < 0 {
				entity.Start(c, task, 0, packed)
			}
			return *n, nil
		})
		charge := entity.Transaction(b.typ, "charge", func(_ *pouch, c entity.Ctx, r entity.Result[int]) (int, error) {
			return b.transfer(c, b.typ.On(c), "ann", remittance{"bob", r.Value})
		})
		order := b.transaction(func(_ *pouch, c entity.Ctx, items string) (_ int, err error) {
			entity.Start(c, task, 100, charge)
			for item := range strings.FieldsSeq(items) {
				_, err = change(c, stocks.On(c), item, -1)
			}
			return 0, err
		})
		b.start()
		var client *entity.Client[int]
		for i := range 3 {
			client = ok(stocks.Join(b.Node(i), entity.Sharding{Shards: 4}))
			equal(t, task.Join(b.Node(i), func(_ context.Context, n int) (int, error) { tasks.Add(1); return n, nil }), nil)
			count := func(_ context.Context, all []projection.Event) error { events.Add(int64(len(all))); return nil }
			ok(projection.Join(b.Node(i), client, projection.Config{Name: "count", Handler: projection.AtLeastOnce(count, nil)}))
		}
		time.Sleep(time.Minute)
		ok(change(t.Context(), client, "a", 1))
		_, err := b.run(order, "cy", "a b")
		equal(t, err, error(ErrFunds))
		ok(change(t.Context(), client, "b", 1))
		ok(b.run(order, "cy", "a b"))
		b.db.onNext(commitFaults[0])
		time.Sleep(300 * time.Millisecond) // less than any poll
		equal(t, events.Load(), 4)
		b.expect("900 1100")
		equal(t, [3]int64{tasks.Load(), results.Load(), events.Load()}, [3]int64{3, 2, 4})
	})
}

func TestTransactionTakesEffectOnceHoweverItIsSent(t *testing.T) {
	for _, applied := range []bool{false, true} {
		onBanks(t, func(t *testing.T, b *bank) {
			pay := remittance{"bob", 100}
			done := entity.Method(b.typ, "done", func(p *pouch, c entity.Ctx, r entity.Result[int]) (int, error) { b.change(p, c, 1); return 0, r.Err })
			var runs *workflow.Workflow[int, int]
			send := b.method(func(_ *pouch, c entity.Ctx, how string) (int, error) {
				switch how {
				case "reminder":
					b.transfer.Remind(c, "r", deliver.After(time.Second), pay)
				case "request":
					entity.Request(c, b.transfer, "ann", pay, done)
				default:
					return 0, runs.On(c).Start(c, "run", 0)
				}
				return 0, nil
			})
			runs = workflow.New("pay", func(w workflow.Ctx, _ int) (int, error) { return workflow.Call(w, "pay", b.transfer, "ann", pay) })
			b.others = append(b.others, runs)
			b.start()
			api := gateway.New(gateway.AllowAll)
			gateway.Post(api, "/{id}/transfer", b.App(0), b.transfer)
			post := func() int {
				w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, "/ann/transfer", strings.NewReader(`{"To":"bob","Cents":100}`))
				r.Header.Set("Idempotency-Key", "k")
				api.ServeHTTP(w, r)
				return w.Code
			}
			for i, start := range []func(){
				func() { equal(t, b.transfer.SendDurable(t.Context(), b.App(0), "ann", pay), nil) },
				func() { ok(b.run(send, "ann", "reminder")) },
				func() { ok(b.run(send, "cy", "request")) },
				func() { ok(b.run(send, "cy", "run")) },
				func() { post(); equal(t, post(), http.StatusOK) },
			} {
				b.db.onNext(func(commit func() error) error {
					if applied {
						equal(t, commit(), nil)
					}
					go b.Kill(1)
					time.Sleep(time.Second)
					return store.ErrUnknown
				})
				start()
				time.Sleep(time.Minute)
				equal(t, b.balances("ann", "bob"), fmt.Sprint(900-100*i, 1100+100*i))
				equal(t, b.Running(1), false)
				equal(t, b.Restart(1), nil)
				time.Sleep(3 * time.Second)
				region := b.App(0).Region()
				equal(t, region.Move(t.Context(), region.ShardOf("ann"), b.Address(1)), nil)
				time.Sleep(3 * time.Second)
			}
			equal(t, b.balances("cy"), "1001")
			equal(t, b.deadLetters(), 0)
		})
	}
}

func TestTransactionIsWatchedAndPushedOnlyAsAWhole(t *testing.T) {
	onBanks(t, func(t *testing.T, b *bank) {
		said := entity.Push[int](b.typ, "said")
		say := b.method(func(p *pouch, c entity.Ctx, _ string) (int, error) { b.change(p, c, 1); said(c, p.Gain); return 0, nil })
		twice := b.transaction(func(_ *pouch, c entity.Ctx, outcome string) (_ int, err error) {
			for range 2 {
				_, err = say(c, b.typ.On(c), "bob", "")
				time.Sleep(time.Second)
			}
			if outcome != "" {
				err = entity.Error(outcome)
			}
			return 0, err
		})
		b.start()
		seen := make(chan string, 2)
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
		defer cancel()
		go func() {
			text := "watched"
			for u := range b.balance.Watch(ctx, b.App(0), "bob", entity.None{}, 0) {
				text += fmt.Sprint(" ", u.Value)
			}
			seen <- strings.TrimSuffix(text, " 0")
		}()
		go func() {
			text := "pushed"
			for p := range said.Listen(ctx, b.App(0), "bob") {
				text += fmt.Sprint(" ", p.Value)
			}
			time.Sleep(time.Second)
			seen <- strings.TrimSuffix(text, " 0")
		}()
		time.Sleep(time.Second)
		_, err := b.run(twice, "ann", "no")
		equal(t, err, error(entity.Error("no")))
		ok(b.run(twice, "ann", ""))
		equal(t, <-seen+", "+<-seen, "watched 1000 1002, pushed 0 1 2")
	})
}

func TestTransactionCreatesDeletesAndExpiresParticipants(t *testing.T) {
	onBanks(t, func(t *testing.T, b *bank) {
		seats := entity.Stored[int]("seat", entity.Expire(time.Minute))
		var active atomic.Int64
		entity.OnActivate(seats, func(*int, entity.Ctx) (func(), error) { active.Add(1); return func() { active.Add(-1) }, nil })
		hold := entity.Method(seats, "hold", func(n *int, _ entity.Ctx, _ int) (int, error) { *n++; return *n, nil }).Creates()
		free := entity.Method(seats, "free", func(_ *int, c entity.Ctx, _ int) (int, error) { c.Delete(); return 0, nil })
		book := b.transaction(func(_ *pouch, c entity.Ctx, how string) (int, error) {
			if how == "hold" {
				return hold(c, seats.On(c), "1", 0)
			}
			_, err := free(c, seats.On(c), "1", 0)
			if how == "renew" {
				return hold(c, seats.On(c), "1", 0)
			}
			if errors.Is(err, entity.ErrNotFound) {
				return -1, nil
			}
			return 0, err
		})
		b.others = append(b.others, seats)
		b.start()
		step := func(how string) string {
			n := ok(b.run(book, "ann", how))
			time.Sleep(time.Second)
			return fmt.Sprint(n, active.Load(), ",")
		}
		equal(t, step("free")+step("hold")+step("hold")+step("free"), "-1 0,1 1,2 1,0 0,")
		equal(t, step("hold")+step("hold")+step("renew"), "1 1,2 1,1 1,")
		time.Sleep(3 * time.Minute)
		equal(t, step("free"), "-1 0,")
	})
}
