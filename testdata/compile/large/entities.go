// Package large declares seven entity types with 21 methods, and five workflows. Its compilation is
// measured. The types differ in layout, so that the compiler cannot share their code.
package large

import (
	"errors"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
)

type (
	Wallet struct{ Cents int64 }
	Amount struct{ Cents uint32 }

	Stock       struct{ Free, Reserved int }
	Reservation struct {
		Order string
		Count int
	}

	Cart struct{ Lines []Line }
	Line struct {
		Product string
		Count   int
	}

	Customer struct{ Name, Email string }
	Contact  struct{ Email string }

	Shipment struct {
		Address string
		Sent    time.Time
	}
	Label struct{ Address string }

	Ledger struct{ Entries, Total int64 }
	Booked struct {
		Cents int64
		Memo  string
	}

	Session struct{ Values map[string]string }
	Setting struct{ Key, Value string }
)

var (
	Wallets = entity.Stored[Wallet]("wallet")
	Deposit = entity.Method(Wallets, "deposit", func(w *Wallet, _ entity.Ctx, a Amount) (int64, error) {
		w.Cents += int64(a.Cents)
		return w.Cents, nil
	})
	Withdraw = entity.Method(Wallets, "withdraw", func(w *Wallet, _ entity.Ctx, a Amount) (Wallet, error) {
		if int64(a.Cents) > w.Cents {
			return *w, entity.Error("insufficient funds")
		}
		w.Cents -= int64(a.Cents)
		return *w, nil
	})
	Balance = entity.View(Wallets, "balance", func(w *Wallet, _ entity.None) (int64, error) { return w.Cents, nil })

	Stocks  = entity.Stored[Stock]("stock")
	Restock = entity.Method(Stocks, "restock", func(s *Stock, _ entity.Ctx, n int) (Stock, error) {
		s.Free += n
		return *s, nil
	})
	Reserve = entity.Method(Stocks, "reserve", func(s *Stock, _ entity.Ctx, r Reservation) (bool, error) {
		s.Free, s.Reserved = s.Free-r.Count, s.Reserved+r.Count
		return s.Free >= 0, nil
	})
	Release = entity.Method(Stocks, "release", func(s *Stock, _ entity.Ctx, r Reservation) (entity.None, error) {
		s.Free, s.Reserved = s.Free+r.Count, s.Reserved-r.Count
		return entity.None{}, nil
	})

	Carts   = entity.Stored[Cart]("cart", entity.Expire(24*time.Hour))
	AddLine = entity.Method(Carts, "add", func(c *Cart, _ entity.Ctx, l Line) (int, error) {
		c.Lines = append(c.Lines, l)
		return len(c.Lines), nil
	})
	Empty = entity.Method(Carts, "empty", func(c *Cart, ctx entity.Ctx, _ entity.None) (Cart, error) {
		ctx.Delete()
		return *c, nil
	})
	Lines = entity.View(Carts, "lines", func(c *Cart, _ entity.None) ([]Line, error) { return c.Lines, nil })

	Customers = entity.Stored[Customer]("customer")
	Register  = entity.Method(Customers, "register", func(c *Customer, _ entity.Ctx, given Customer) (entity.None, error) {
		*c = given
		return entity.None{}, nil
	})
	SetContact = entity.Method(Customers, "contact", func(c *Customer, _ entity.Ctx, to Contact) (Customer, error) {
		c.Email = to.Email
		return *c, nil
	})
	Email = entity.View(Customers, "email", func(c *Customer, _ entity.None) (string, error) { return c.Email, nil })

	Shipments = entity.Stored[Shipment]("shipment")
	Prepare   = entity.Method(Shipments, "prepare", func(s *Shipment, _ entity.Ctx, l Label) (entity.None, error) {
		s.Address = l.Address
		return entity.None{}, nil
	})
	Dispatch = entity.Method(Shipments, "dispatch", func(s *Shipment, _ entity.Ctx, _ entity.None) (time.Time, error) {
		s.Sent = time.Now()
		return s.Sent, nil
	})
	Track = entity.View(Shipments, "track", func(s *Shipment, _ entity.None) (Shipment, error) { return *s, nil })

	Ledgers = entity.EventSourced("ledger", func(l *Ledger, event any) {
		l.Entries, l.Total = l.Entries+1, l.Total+event.(Booked).Cents
	}, entity.Event[Booked]("booked"))
	Book = entity.Method(Ledgers, "book", func(l *Ledger, c entity.Ctx, b Booked) (int64, error) {
		c.Emit(b)
		return l.Total, nil
	})
	Reverse = entity.Method(Ledgers, "reverse", func(l *Ledger, c entity.Ctx, a Amount) (Ledger, error) {
		c.Emit(Booked{-int64(a.Cents), "reversal"})
		return *l, nil
	})
	Totals = entity.View(Ledgers, "totals", func(l *Ledger, _ entity.None) (Ledger, error) { return *l, nil })

	Sessions = entity.InMemory[Session]("session")
	Set      = entity.Method(Sessions, "set", func(s *Session, _ entity.Ctx, to Setting) (entity.None, error) {
		if s.Values == nil {
			s.Values = map[string]string{}
		}
		s.Values[to.Key] = to.Value
		return entity.None{}, nil
	})
	Unset = entity.Method(Sessions, "unset", func(s *Session, _ entity.Ctx, key string) (int, error) {
		delete(s.Values, key)
		return len(s.Values), nil
	})
	Lookup = entity.View(Sessions, "lookup", func(s *Session, key string) (string, error) { return s.Values[key], nil })
)

// Join registers everything on a node.
func Join(n *troupe.Node) error {
	var all []error
	joined := func(_ any, err error) { all = append(all, err) }
	joined(Wallets.Join(n))
	joined(Stocks.Join(n))
	joined(Carts.Join(n))
	joined(Customers.Join(n))
	joined(Shipments.Join(n))
	joined(Ledgers.Join(n))
	joined(Sessions.Join(n))
	joined(Checkout.Join(n))
	joined(Ship.Join(n))
	joined(Refund.Join(n))
	joined(Onboard.Join(n))
	joined(Replenish.Join(n))
	return errors.Join(all...)
}
