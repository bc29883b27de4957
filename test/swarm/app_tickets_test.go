package swarm

import (
	"context"
	"time"

	"github.com/troupe-go/troupe/entity"
)

func (a *app) declareTickets() {
	a.tickets = entity.Stored[Ticket]("ticket", entity.Expire(expiry), entity.Codec(a.codec()))
	a.booked = entity.Push[Pushed](a.tickets, "booked")
	done := entity.Method(a.tickets, "done", func(*Ticket, entity.Ctx, entity.Result[Reply]) (entity.None, error) { return entity.None{}, nil })
	a.book = entity.Method(a.tickets, "book", func(t *Ticket, c entity.Ctx, b booking) (entity.None, error) {
		*t = (Ticket{b.Seat, time.Now()})
		if b.Task {
			entity.Start(c, a.task, "", done)
		}
		a.booked(c, Pushed{})
		return entity.None{}, nil
	}).Creates()
	a.drop = entity.Method(a.tickets, "drop", func(_ *Ticket, c entity.Ctx, _ booking) (entity.None, error) {
		c.Delete()
		return entity.None{}, nil
	})
	a.ticket = entity.View(a.tickets, "get", func(t *Ticket, _ entity.None) (Ticket, error) { return *t, nil })
	a.bySeat = entity.NewIndex(a.tickets, "seat", func(t *Ticket) ([]entity.IndexKey, string) { return []entity.IndexKey{{t.Seat}}, t.Seat }).Unique().PlainKeys()
	entity.OnPresence(a.tickets, func(*Ticket, entity.Ctx, []Guest) error { return nil })
	entity.OnActivate(a.tickets, func(_ *Ticket, c entity.Ctx) (func(), error) { return a.activate(c) })
}

func (a *app) bookOrDrop(ctx context.Context, b booking) (err error) {
	if b.Drop {
		_, err = a.drop(ctx, a.tickets.From(ctx), b.ID, b)
	} else {
		_, err = a.book(ctx, a.tickets.From(ctx), b.ID, b)
	}
	return err
}
