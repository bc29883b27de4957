// Package right has correct code that resembles the mistakes in package wrong.
package right

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/testdata/vet/shop"
	"github.com/troupe-go/troupe/workflow"
)

func pay(w workflow.Ctx, name, _ string) error {
	_, err := workflow.Step(w, "pay "+name, shop.Pay)
	return err
}

func do(w workflow.Ctx, name string, f func()) error {
	_, err := workflow.Step(w, name, func(context.Context) (int, error) { f(); return 0, nil })
	return err
}

type Cart struct {
	Total int
	Items map[string]int
}

var (
	Carts = entity.EventSourced("cart", (*Cart).Apply, entity.Event[int]("total"))
	Add   = entity.Method(Carts, "add", (*Cart).Add)
)

func (c *Cart) Apply(event any) {
	slog.Info("applied", "at", time.Now())
	c.Total = event.(int)
}

func (c *Cart) Add(ctx entity.Ctx, n int) (int, error) {
	ctx.Emit(rand.IntN(n))
	return c.Total, nil
}

func (c Cart) put(item string) { c.Items[item]++ }

func (c Cart) withoutItems() Cart {
	c.Items = nil
	return c
}

var attempts int

func checkout(w workflow.Ctx, o shop.Order) (int, error) {
	defer func() { _ = recover() }()
	bank, flags := workflow.Get[shop.Bank](w), workflow.Get[*shop.Flags](w)
	workflow.Get[*slog.Logger](w).Info("began", "left", time.Until(o.Deadline))
	expired := func() bool { return o.Expired() }
	open, err := workflow.Step(w, "check", func(context.Context) (open bool, _ error) {
		attempts++
		func() { open = flags.NewProvider && bank.Open() && !expired() }()
		return open, nil
	})
	if err != nil || !open || workflow.Now(w, "now").After(o.Deadline) {
		return rand.New(rand.NewPCG(1, 2)).Int(), do(w, "wrapped", func() { time.Sleep(1) })
	}
	//troupevet:ignore the region never changes
	_ = os.Getenv("REGION")
	return workflow.Go(w, func(w workflow.Ctx) (int, error) { return workflow.Step(w, "charge", bank.Charge) }).Get(w)
}

func payouts(w workflow.Ctx, o shop.Order) (sum int, err error) {
	var sellers []string
	for seller, share := range o.Shares {
		name := "to " + seller
		sum, err = sum+share, pay(w, name, seller)
		sellers = append(sellers, seller)
		_, err = workflow.Each(w, name, []int{1}, 1, func(w workflow.Ctx, _ int) (int, error) { return workflow.Step(w, "item", shop.Pay) })
	}
	slices.Sort(sellers)
	for i, seller := range sellers {
		_, err = workflow.Call(w, fmt.Sprint("add ", i), Add, seller, 1)
	}
	for i := range slices.Sorted(maps.Keys(o.Shares)) {
		err = workflow.Sleep(w, fmt.Sprint(i), time.Hour)
	}
	return sum, err
}

func declare(delays map[string]time.Duration) {
	for name, d := range delays {
		workflow.New(name, func(w workflow.Ctx, _ int) (int, error) { return 0, workflow.Sleep(w, "delay", d) })
	}
}

type quote struct {
	cents int
	at    time.Time
}

func (q *quote) Now() time.Time { return q.at }

func (q *quote) copyTo(to *quote) { to.cents = q.cents }

func (q quote) doubled() int {
	q.cents *= 2
	return q.cents
}

func orderID(w workflow.Ctx) string { return w.ID() }

func getters(w workflow.Ctx, q quote, paid chan int) (int, error) {
	q.Now()
	return workflow.Step(w, "quote", func(context.Context) (int, error) {
		var own quote
		q.copyTo(&own)
		return q.doubled() + len(orderID(w)) + <-paid, nil
	})
}

func report(w workflow.Ctx, mail *workflow.Workflow[any, int]) error {
	var paid, counted []int
	_, err := workflow.Each(w, "all", []int{1, 2}, 2, func(w workflow.Ctx, n int) (int, error) {
		cents, err := workflow.Step(w, "pay", shop.Pay)
		paid, counted = append(paid, n), append(counted, n)
		return cents, err
	})
	if err != nil {
		return err
	}
	slices.Sort(paid)
	return workflow.Detach(w, "mail", mail, w.ID(), any([]any{paid, len(counted)}))
}
