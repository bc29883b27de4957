package entity_test

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/entity"
)

type Plan struct {
	SignedUp     time.Time
	Billed, Paid int // months
}

var (
	Plans       = entity.Stored[Plan]("plan")
	ChargeMonth = entity.NewTask[string, entity.None]("charge-month")

	StartPlan, BillPlan entity.Op[Plan, entity.None, entity.None]
	PlanCharged         entity.Op[Plan, entity.Result[entity.None], entity.None]
)

func init() {
	StartPlan = entity.Method(Plans, "start", (*Plan).Start)
	BillPlan = entity.Method(Plans, "bill", (*Plan).Bill)
	PlanCharged = entity.Method(Plans, "charged", (*Plan).Charged)
}

func (p *Plan) Start(c entity.Ctx, none entity.None) (entity.None, error) {
	if !p.SignedUp.IsZero() {
		return none, nil // a repeat changes nothing
	}
	p.SignedUp = time.Now().UTC()
	return p.Bill(c, none)
}

func (p *Plan) Bill(c entity.Ctx, none entity.None) (entity.None, error) {
	p.Billed++
	entity.Start(c, ChargeMonth, fmt.Sprint(c.ID(), "/", p.Billed), PlanCharged)
	BillPlan.Remind(c, "bill", deliver.At(addMonths(p.SignedUp, p.Billed)), none)
	return none, nil
}

func (p *Plan) Charged(c entity.Ctx, r entity.Result[entity.None]) (entity.None, error) {
	if r.Err == nil {
		p.Paid++
	} else {
		c.CancelReminder("bill")
	}
	return entity.None{}, nil
}

// addMonths returns the same day n months later, or the last day of a shorter month.
func addMonths(t time.Time, n int) time.Time {
	later := t.AddDate(0, n, 0)
	if later.Day() != t.Day() {
		return later.AddDate(0, 0, -later.Day())
	}
	return later
}

// A plan is charged at its sign-up, and then on that day of each month.
func Example_monthlyBilling() {
	sandbox := entity.NewStrictSandbox()
	defer sandbox.Close()
	charged := make(chan string, 1)
	err := ChargeMonth.In(sandbox, func(_ context.Context, invoice string) (entity.None, error) {
		charged <- invoice
		return entity.None{}, nil
	})
	if err != nil {
		panic(err)
	}
	plans := ok(Plans.In(sandbox))
	ok(StartPlan(context.Background(), plans, "ann", entity.None{}))
	fmt.Println(<-charged)
	// Output: ann/1
}

func TestAPlanIsBilledOnItsDayUntilAChargeIsDeclined(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const day = 24 * time.Hour
		time.Sleep(30 * day) // virtual time begins on 1 January 2000
		sandbox := entity.NewStrictSandbox()
		defer sandbox.Close()
		charges := make(chan string, 10)
		err := ChargeMonth.In(sandbox, func(_ context.Context, invoice string) (entity.None, error) {
			charges <- invoice + time.Now().UTC().Format(" Jan 2")
			if invoice == "ann/3" {
				return entity.None{}, entity.Error("declined")
			}
			return entity.None{}, nil
		})
		if err != nil {
			t.Fatal(err)
		}
		plans := ok(Plans.In(sandbox))
		for range 2 {
			ok(StartPlan(t.Context(), plans, "ann", entity.None{}))
		}
		time.Sleep(day)
		sandbox.Restart()
		time.Sleep(92 * day)

		var got []string
		for len(charges) > 0 {
			got = append(got, <-charges)
		}
		want := []string{"ann/1 Jan 31", "ann/2 Feb 29", "ann/3 Mar 31"}
		if !slices.Equal(got, want) {
			t.Errorf("got the charges %q, want %q", got, want)
		}
	})
}
