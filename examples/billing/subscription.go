package main

import (
	"context"
	"log"

	"github.com/troupe-go/troupe/deliver/cron"
	"github.com/troupe-go/troupe/entity"
)

// A Subscription has its customer's name as its ID.
type Subscription struct {
	Active     bool
	MonthsPaid int
}

// The declarations of billing.
var (
	Subscriptions = entity.Stored[Subscription]("subscription")
	Charge        = entity.NewTask[string, entity.None]("charge")

	Subscribe = entity.Method(Subscriptions, "subscribe", func(s *Subscription, c entity.Ctx, paid int) (entity.None, error) {
		if !s.Active { // a repeat changes nothing
			s.Active, s.MonthsPaid = true, paid
			Renew.Remind(c, "renewal", cron.Schedule("0 6 1 * *", "UTC"), entity.None{})
		}
		return entity.None{}, nil
	})
	Renew = entity.Method(Subscriptions, "renew", func(_ *Subscription, c entity.Ctx, _ entity.None) (entity.TaskID, error) {
		return entity.Start(c, Charge, c.ID(), Charged), nil
	})
	Charged = entity.Method(Subscriptions, "charged", func(s *Subscription, c entity.Ctx, r entity.Result[entity.None]) (entity.None, error) {
		s.Active = r.Err == nil
		if s.Active {
			s.MonthsPaid++
		} else {
			c.CancelReminder("renewal")
		}
		return entity.None{}, nil
	})
	Show = entity.View(Subscriptions, "show", func(s *Subscription, _ entity.None) (Subscription, error) { return *s, nil })
)

// chargeCard stands for a call to a payment service.
func chargeCard(ctx context.Context, customer string) (entity.None, error) {
	log.Printf("charging %q with the idempotency key %s", customer, entity.TaskKey(ctx))
	return entity.None{}, nil
}
