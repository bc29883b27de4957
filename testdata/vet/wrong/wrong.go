// Package wrong has the mistakes that troupevet reports.
package wrong

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"os"
	"slices"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/testdata/vet/shop"
	"github.com/troupe-go/troupe/workflow"
)

func pay(w workflow.Ctx, name, _ string) error {
	_, err := workflow.Step(w, "pay "+name, shop.Pay) // want `the loop at wrong.go:\d+ has the order of a map.*put the key into the name`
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
	Carts = entity.EventSourced("cart", (*Cart).Apply)
	Add   = entity.Method(Carts, "add", (*Cart).Add)
)

func (c *Cart) Apply(any) {
	c.Total = rand.IntN(9) // want `rand.IntN returns a random value in Apply.*put the value into the event`
}

func (c Cart) Add(_ entity.Ctx, n int) (Cart, error) {
	c.Total += n // want `assigns c.Total in a copy of the state.*pointer receiver`
	return c, nil
}

func (c Cart) reset() { c.Total = 0 } // want `in a copy`

func isOpen(b shop.Bank) bool { return b.Open() }

func flags(w workflow.Ctx) bool {
	if !workflow.Get[*shop.Flags](w).NewProvider { // want `NewProvider uses a value from workflow.Get outside a step`
		return false
	}
	bank := workflow.Get[shop.Bank](w)
	return bank.Open() || // want `bank.Open uses a value from workflow.Get`
		isOpen(bank) // want `isOpen .through b.Open at wrong.go`
}

var clock = time.Now

func effects(w workflow.Ctx, o shop.Order) {
	_ = time.Now().After(o.Deadline)                                        // want `time.Now reads the clock outside a step.*use workflow.Now`
	o.Expired()                                                             // want `o.Expired .through time.Now at shop.go:\d+. reads the clock`
	clock()                                                                 //troupevet:ignore only this line
	clock()                                                                 // want `reads the clock`
	time.Sleep(1)                                                           // want `use workflow.Sleep`
	os.Getenv("A")                                                          // want `reads the environment`
	http.DefaultClient.Do(nil)                                              // want `does I/O`
	Add(context.Background(), nil, "a", 1)                                  // want `Add does I/O`
	go fmt.Println()                                                        // want `use workflow.Go`
	slices.SortFunc([]int{}, func(a, b int) int { return rand.Int() })      // want `random value`
	w.OnFailure("undo", func(workflow.Ctx) error { return os.Remove("a") }) // want `does I/O`
}

func closures(w workflow.Ctx, o shop.Order) (cents int, err error) {
	count := func() { cents++ }                  // want `variable cents`
	err = do(w, "wrapped", func() { cents = 1 }) // want `variable cents`
	return workflow.Step(w, "quote", func(context.Context) (int, error) {
		cents = 500 // want `a step assigns the workflow's variable cents.*return the value`
		count()
		return 0, json.Unmarshal(nil, &o) // want `variable o`
	})
}

func payouts(w workflow.Ctx, o shop.Order) (err error) {
	var sellers []string
	i := 0
	for seller := range o.Shares {
		i++
		err = pay(w, fmt.Sprint(i), seller)
		sellers = append(sellers, seller)
	}
	for i, seller := range sellers {
		_, err = workflow.Call(w, fmt.Sprint("add ", i), Add, seller, 1) // want `order of a map`
	}
	_, err = workflow.Each(w, "all", slices.Collect(maps.Keys(o.Shares)), 1, func(workflow.Ctx, string) (int, error) { return 0, nil }) // want `sort them`
	return err
}

func discards(w workflow.Ctx) int {
	workflow.Sleep(w, "pause", time.Hour)                             // want `the error of workflow.Sleep is discarded`
	workflow.Go(w, func(workflow.Ctx) (int, error) { return 0, nil }) // want `the future of workflow.Go is discarded`
	n, _ := workflow.Step(w, "pay", shop.Pay)                         // want `the error of workflow.Step is discarded`
	return n
}

type service struct {
	now   func() time.Time
	clock interface{ Now() time.Time }
	paid  chan int
}

func (s *service) waits(workflow.Ctx) {
	s.now()            // want `s.now reads the clock`
	s.clock.Now()      // want `s.clock.Now reads the clock`
	<-time.After(1)    // want `use workflow.Sleep`
	<-s.paid           // want `<-s.paid receives from a channel.*Signal`
	for range s.paid { // want `receives from a channel`
	}
}

func walk(n int) int { return descend(n) + rand.Int() }

func descend(n int) int {
	if n == 0 {
		return 0
	}
	return walk(n - 1)
}

func recursion(workflow.Ctx) {
	walk(1)    // want `random value`
	descend(1) // want `random value`
}

type quote struct{ cents int }

func (q *quote) set(cents int) { q.cents = cents }

func fill(cents int, q *quote) { q.cents = cents }

func setters(w workflow.Ctx) (int, error) {
	var q quote
	return workflow.Step(w, "quote", func(context.Context) (int, error) {
		q.set(500)    // want `variable q`
		fill(500, &q) // want `variable q`
		return 0, nil
	})
}

func nested(w workflow.Ctx) (int, error) {
	return workflow.Step(w, "outer", func(context.Context) (int, error) {
		return workflow.Step(w, "inner", shop.Pay) // want `a step cannot contain steps`
	})
}

func report(w workflow.Ctx, mail *workflow.Workflow[any, int]) error {
	var paid []int
	_, err := workflow.Each(w, "all", []int{1, 2}, 2, func(w workflow.Ctx, n int) (int, error) {
		cents, err := workflow.Step(w, "pay", shop.Pay)
		paid = append(paid, n)
		return cents, err
	})
	if err != nil {
		return err
	}
	return workflow.Detach(w, "mail", mail, w.ID(), any(paid)) // want `branches append to paid`
}
