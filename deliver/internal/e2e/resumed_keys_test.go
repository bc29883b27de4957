//go:build full || acceptance

package e2e

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/projection"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/troupetest"
	"github.com/troupe-go/troupe/workflow"
)

// An uncleanedStore has not yet deleted its expired results.
type uncleanedStore struct{ *store.Memory }

func (uncleanedStore) ExpireResults(context.Context, int) (int, error) { return 0, nil }

type (
	intOp     = entity.Op[int, int, int]
	intClient = *entity.Client[int]
)

// keyedSends are the ways to pay one cent to the wallet "ann".
var keyedSends = map[string]func(context.Context, intOp, intClient) error{
	"call": func(ctx context.Context, pay intOp, to intClient) error {
		_, err := pay(ctx, to, "ann", 1)
		return err
	},
	"durable call": func(ctx context.Context, pay intOp, to intClient) error {
		_, err := pay.CallDurable(ctx, to, "ann", 1)
		return err
	},
	"send":         func(ctx context.Context, pay intOp, to intClient) error { return pay.Tell(ctx, to, "ann", 1) },
	"durable send": func(ctx context.Context, pay intOp, to intClient) error { return pay.SendDurable(ctx, to, "ann", 1) },
}

// Each kind of work pays, and is then interrupted for two days. New work that uses the same key afterwards must pay again.
func TestResumedWorkRenewsNoStoredKey(t *testing.T) {
	for _, work := range []string{"step", "task", "projection", "stored message", "method of a step", "durable call of a step", "transaction of a step", "in-memory method of a step"} {
		for how, send := range keyedSends {
			if work == "stored message" && how != "call" {
				continue // its sends commit with its acknowledgement
			}
			if strings.HasSuffix(work, "of a step") && how == "durable call" {
				continue // a method cannot make one
			}
			t.Run(work+"/"+how, func(t *testing.T) {
				inBubble(t, func(a *app) { payAcrossAnOutage(a, work, send) })
			})
		}
	}
}

func payAcrossAnOutage(a *app, work string, send func(context.Context, intOp, intClient) error) {
	wallets, shops := entity.Stored[int]("wallet"), entity.Stored[int]("shop", entity.Changes())
	pay := entity.Method(wallets, "pay", func(n *int, _ entity.Ctx, cents int) (int, error) { *n += cents; return *n, nil })
	var attempts atomic.Int64
	var to atomic.Pointer[entity.Client[int]]
	tills := entity.InMemory[int]("till")
	forward := func(_ *int, c entity.Ctx, _ int) (int, error) {
		return 0, send(entity.WithKey(c, "rent"), pay, to.Load())
	}
	byMethod, byTransaction := entity.Method(shops, "forward", forward), entity.Transaction(shops, "settle", forward)
	byTill := entity.Method(tills, "forward", forward)
	charge := func(ctx context.Context, _ int) (_ int, err error) {
		switch work {
		case "method of a step":
			_, err = byMethod(entity.Repeatable(ctx), shops.From(ctx), "a", 0)
		case "durable call of a step":
			_, err = byMethod.CallDurable(entity.Repeatable(ctx), shops.From(ctx), "a", 0)
		case "transaction of a step":
			_, err = byTransaction(entity.Repeatable(ctx), shops.From(ctx), "a", 0)
		case "in-memory method of a step":
			_, err = byTill(ctx, tills.From(ctx), "a", 0)
		default:
			err = send(entity.WithKey(ctx, "rent"), pay, to.Load())
		}
		if attempt := attempts.Add(1); attempt == 1 {
			<-ctx.Done()
		}
		return 0, errors.Join(err, ctx.Err())
	}
	task := entity.NewTask[int, int]("charge")
	done := entity.Method(shops, "done", func(*int, entity.Ctx, entity.Result[int]) (int, error) { return 0, nil })
	bill := entity.Method(shops, "bill", func(n *int, c entity.Ctx, _ int) (int, error) {
		switch work {
		case "task":
			entity.Start(c, task, 0, done)
		case "projection":
			*n++
		default:
			return charge(c, 0)
		}
		return 0, nil
	})
	next := workflow.NewSignal[int]("next")
	billing := workflow.New("billing", func(w workflow.Ctx, _ int) (_ int, err error) {
		for _, month := range []string{"May", "June"} {
			_, missed := next.Wait(w, "wait for "+month, 1000*time.Hour)
			_, failed := workflow.Step(w, month, func(ctx context.Context) (int, error) { return charge(ctx, 0) })
			err = errors.Join(err, missed, failed)
		}
		return 0, err
	})
	db := uncleanedStore{store.NewMemory()}
	c := troupetest.New(a.t, 1, func(n *troupe.Node) (context.Context, error) {
		client, err := wallets.Join(n, entity.Sharding{Shards: 1})
		a.is(err, nil)
		to.Store(client)
		ctx, err := entity.Join(a.t.Context(), n, entity.Sharding{Shards: 1}, task.Using(charge), shops, tills, billing)
		if err == nil && work == "projection" {
			_, err = projection.Join(n, shops.From(ctx), projection.Config{Name: "bills", Handler: projection.AtLeastOnce(func(ctx context.Context, _ []projection.Event) error {
				_, err := charge(ctx, 0)
				return err
			}, nil)})
		}
		return ctx, err
	}, func(_ int, c *troupe.Config) { c.Store = db })
	begin := func() {
		ctx := c.App(0)
		if strings.HasSuffix(work, "step") {
			a.is(next.Send(ctx, billing.From(ctx), "a", 0), nil)
		} else {
			a.is(bill.SendDurable(ctx, shops.From(ctx), "a", 0), nil)
		}
		time.Sleep(5 * time.Second)
	}
	expect := func(wantAttempts, wantPaid int) {
		a.t.Helper()
		paid, err := pay(c.App(0), to.Load(), "ann", 0)
		a.equal([]any{attempts.Load(), paid, err}, []any{wantAttempts, wantPaid, nil})
	}
	a.is(billing.From(c.App(0)).Start(c.App(0), "a", 0), nil)
	begin()
	expect(1, 1)
	c.Kill(0)
	time.Sleep(48 * time.Hour)
	a.is(c.Restart(0), nil)
	time.Sleep(3 * time.Minute)
	expect(2, 1)
	begin()
	expect(3, 2)
}
