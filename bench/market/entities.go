package main

// The marketplace on Troupe. All styles share the entities. They differ in checkout and delivery, and in whether
// one service tells another by a call within a transaction, or by a durable message.

import (
	"context"
	"errors"
	"slices"

	"github.com/troupe-go/troupe/bench/internal/versus"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/placement"
	"github.com/troupe-go/troupe/workflow"
)

type (
	none = entity.None

	Product  struct{ Offer }
	Stock    struct{ Gen, Units int64 }
	Cart     struct{ Lines []Line }
	Order    struct{ Invoice }
	Payment  struct{ Charge }
	Customer struct{ Paid, Declined, Parcels int }
	Shipment struct {
		Invoice
		Open []string // sellers
	}
	Seller struct {
		Cents    int64
		Open     map[string]int64 // by order
		Disorder int
	}

	Charge struct {
		Customer string
		Cents    int64
		Paid     bool
	}
	Opened    Entry
	Delivered struct{ Order string }
	Parcel    struct{ Order, Seller string }

	// A Style says how the application is written.
	Style struct {
		Concurrent bool // a method makes its calls for all lines or sellers at once
		Sending    bool // sellers get durable messages instead of calls
		Messages   bool // all services do, and the checkout is a workflow
		Together   bool // all entities are on one node
	}
	// A Bank stands for the payment provider.
	Bank interface {
		Charge(key string, in Invoice) error
		Refund(order string) error
	}
)

const (
	ErrUnavailable = entity.Error("a product is deleted or sold out")
	ErrDeclined    = entity.Error("the payment is declined")
	ErrMissing     = entity.Error("no such product")
	ErrListed      = entity.Error("the product is listed")
)

var (
	Products = entity.Stored[Product]("product")
	List     = entity.Transaction(Products, "list", (*Product).List).Creates()
	Delist   = entity.Transaction(Products, "delist", (*Product).Delist)
	Reprice  = entity.Method(Products, "reprice", (*Product).Reprice)
	Look     = entity.View(Products, "look", func(p *Product, _ none) (Offer, error) { return p.Offer, nil }).Optimistic()

	Stocks  = entity.Stored[Stock]("stock")
	Fill    = entity.Method(Stocks, "fill", func(s *Stock, _ entity.Ctx, to Stock) (none, error) { *s = to; return none{}, nil }).Creates()
	Drop    = entity.Method(Stocks, "drop", func(_ *Stock, c entity.Ctx, _ none) (none, error) { c.Delete(); return none{}, nil })
	Take    = entity.Method(Stocks, "take", (*Stock).Take)
	PutBack = entity.Method(Stocks, "put-back", (*Stock).PutBack)

	Carts    = entity.Stored[Cart]("cart")
	Add      = entity.Method(Carts, "add", (*Cart).Add)
	Clear    = entity.Method(Carts, "clear", func(k *Cart, _ entity.Ctx, _ none) (none, error) { k.Lines = nil; return none{}, nil })
	Checkout = entity.Transaction(Carts, "checkout", (*Cart).Checkout)
	Submit   = entity.Transaction(Carts, "submit", (*Cart).Submit)
	Saga     = workflow.New("checkout", saga)

	// An order's events are its audit log.
	Orders = entity.EventSourced("order", (*Order).Apply, entity.Event[Invoice]("invoiced"), entity.Event[string]("status"))
	Issue  = entity.Method(Orders, "issue", func(_ *Order, c entity.Ctx, in Invoice) (none, error) { c.Emit(in); return none{}, nil })
	Note   = entity.Method(Orders, "note", func(_ *Order, c entity.Ctx, status string) (none, error) { c.Emit(status); return none{}, nil })

	Payments = entity.Stored[Payment]("payment")
	Record   = entity.Method(Payments, "record", (*Payment).Record)

	Customers = entity.Stored[Customer]("customer")
	Count     = entity.Method(Customers, "count", (*Customer).Count)

	Shipments = entity.Stored[Shipment]("shipment")
	Ship      = entity.Method(Shipments, "ship", (*Shipment).Ship)
	Deliver   = entity.Method(Shipments, "deliver", (*Shipment).Deliver)
	Due       = entity.NewIndex(Shipments, "due", (*Shipment).due)

	// A transaction needs an entity to start from. This one has no state.
	Carriers = entity.Stored[none]("carrier")
	Round    = entity.Transaction(Carriers, "round", func(_ *none, c entity.Ctx, all []Parcel) (none, error) {
		return none{}, deliverAll(c, Shipments.On(c), all)
	})

	Sellers   = entity.EventSourced("seller", (*Seller).Apply, entity.Event[Opened]("opened"), entity.Event[Delivered]("delivered"))
	Open      = entity.Method(Sellers, "open", func(_ *Seller, c entity.Ctx, e Opened) (none, error) { c.Emit(e); return none{}, nil })
	Close     = entity.Method(Sellers, "close", func(_ *Seller, c entity.Ctx, e Delivered) (none, error) { c.Emit(e); return none{}, nil })
	Dashboard = entity.View(Sellers, "dashboard", (*Seller).Dashboard)
)

func styleOf(name string) Style {
	return Style{name == "concurrent" || name == "tuned", name == "sending" || name == "tuned", name == "workflow", name == "together"}
}

// forAll calls f for 0 to n-1, in turn or at once.
func forAll(c entity.Ctx, n int, f func(i int) error) (err error) {
	if entity.Get[Style](c).Concurrent {
		return versus.Each(n, n, f)
	}
	for i := 0; i < n && err == nil; i++ {
		err = f(i)
	}
	return err
}

func (p *Product) List(c entity.Ctx, o Offer) (none, error) {
	if p.Gen != 0 {
		return none{}, ErrListed
	}
	p.Offer = o
	return Fill(c, Stocks.On(c), c.ID(), Stock{o.Gen, initialUnits})
}

func (p *Product) Delist(c entity.Ctx, _ none) (int64, error) {
	c.Delete()
	_, err := Drop(c, Stocks.On(c), c.ID(), none{})
	return p.Gen, err
}

func (p *Product) Reprice(_ entity.Ctx, o Offer) (none, error) {
	p.Cents, p.Stamp = o.Cents, o.Stamp
	return none{}, nil
}

func (s *Stock) Take(_ entity.Ctx, l Line) (none, error) {
	if s.Gen != l.Gen || s.Units < l.Units {
		return none{}, ErrUnavailable
	}
	s.Units -= l.Units
	return none{}, nil
}

func (s *Stock) PutBack(_ entity.Ctx, l Line) (none, error) {
	if s.Gen == l.Gen {
		s.Units += l.Units
	}
	return none{}, nil
}

func (k *Cart) Add(_ entity.Ctx, l Line) (none, error) {
	k.Lines = append(slices.DeleteFunc(k.Lines, func(old Line) bool { return old.Product == l.Product }), l)
	return none{}, nil
}

// price empties the cart into an invoice. The customer pays the lower of the price seen and the current one.
func (k *Cart) price(c entity.Ctx, r Request) (Invoice, error) {
	in := Invoice{Request: r, Lines: k.Lines}
	k.Lines = nil
	return in, forAll(c, len(in.Lines), func(i int) error {
		l := in.Lines[i]
		now, err := Look(c, Products.On(c), l.Product, none{})
		if err != nil {
			return unavailable(err)
		}
		if now.Gen != l.Gen { // a declined order never reaches Take, which checks this too
			return ErrUnavailable
		}
		in.Lines[i].Cents, in.Lines[i].Stamp = min(l.Cents, now.Cents), now.Stamp
		return nil
	})
}

func unavailable(err error) error {
	if errors.Is(err, entity.ErrNotFound) {
		return ErrUnavailable
	}
	return err
}

// Checkout is the whole checkout as one transaction. It cannot call a real payment provider.
func (k *Cart) Checkout(c entity.Ctx, r Request) (paid bool, err error) {
	executions.Add(1)
	in, err := k.price(c, r)
	if err != nil {
		return false, err
	}
	if _, err := Issue(c, Orders.On(c), r.Order, in); err != nil {
		return false, err
	}
	if _, err := Record(c, Payments.On(c), r.Order, Charge{r.Customer, in.Total(), !r.Decline}); err != nil || r.Decline {
		return false, err
	}
	err = forAll(c, len(in.Lines), func(i int) error {
		_, err := Take(c, Stocks.On(c), in.Lines[i].Product, in.Lines[i])
		return unavailable(err)
	})
	if err != nil {
		return false, err
	}
	_, err = Ship(c, Shipments.On(c), r.Order, in)
	return true, err
}

// Submit starts the checkout as a workflow. It is a transaction so that all prices are from one moment.
func (k *Cart) Submit(c entity.Ctx, r Request) (none, error) {
	executions.Add(1)
	in, err := k.price(c, r)
	if err != nil {
		return none{}, err
	}
	return none{}, Saga.On(c).Start(c, r.Order, in)
}

func saga(w workflow.Ctx, in Invoice) (none, error) {
	_, err := workflow.Each(w, "stock", in.Lines, len(in.Lines), func(w workflow.Ctx, l Line) (none, error) {
		if _, err := workflow.Call(w, "take", Take, l.Product, l); err != nil {
			return none{}, unavailable(err)
		}
		w.OnFailure("return", func(w workflow.Ctx) error {
			if _, err := workflow.Call(w, "put back", PutBack, l.Product, l); !errors.Is(err, entity.ErrNotFound) {
				return err
			}
			return nil // the product was deleted meanwhile
		})
		return none{}, nil
	})
	if err != nil {
		return none{}, err
	}
	if _, err := workflow.Call(w, "invoice", Issue, in.Order, in); err != nil {
		return none{}, err
	}
	w.OnFailure("decline", func(w workflow.Ctx) error {
		_, err := workflow.Step(w, "refund", func(ctx context.Context) (none, error) { return none{}, entity.Get[Bank](ctx).Refund(in.Order) })
		if err == nil {
			_, err = workflow.Call(w, "declined", Record, in.Order, Charge{in.Customer, in.Total(), false})
		}
		return err
	})
	_, err = workflow.Step(w, "charge", func(ctx context.Context) (none, error) {
		return none{}, entity.Get[Bank](ctx).Charge(entity.TaskKey(ctx), in)
	})
	if err != nil {
		return none{}, ErrDeclined // not err: a client would take a step's timeout for its own, and ask again
	}
	if _, err := workflow.Call(w, "paid", Record, in.Order, Charge{in.Customer, in.Total(), true}); err != nil {
		return none{}, err
	}
	return workflow.Call(w, "ship", Ship, in.Order, in)
}

func tell[S, A any](c entity.Ctx, op entity.Op[S, A, none], to *entity.Type[S], id string, arg A) error {
	_, seller := any(to).(*entity.Type[Seller])
	if style := entity.Get[Style](c); style.Messages || style.Sending && seller {
		return op.Send(c, to.On(c), id, arg)
	}
	_, err := op(c, to.On(c), id, arg)
	return err
}

func (o *Order) Apply(event any) {
	if in, ok := event.(Invoice); ok {
		o.Invoice = in
	}
}

func (p *Payment) Record(c entity.Ctx, ch Charge) (none, error) {
	p.Charge = ch
	status, more := "paid", Customer{Paid: 1}
	if !ch.Paid {
		status, more = "declined", Customer{Declined: 1}
	}
	return none{}, errors.Join(tell(c, Note, Orders, c.ID(), status), tell(c, Count, Customers, ch.Customer, more))
}

func (u *Customer) Count(_ entity.Ctx, more Customer) (none, error) {
	*u = Customer{u.Paid + more.Paid, u.Declined + more.Declined, u.Parcels + more.Parcels}
	return none{}, nil
}

func (s *Shipment) Ship(c entity.Ctx, in Invoice) (none, error) {
	s.Request = in.Request
	if err := tell(c, Note, Orders, c.ID(), "shipped"); err != nil {
		return none{}, err
	}
	parcels, order := in.Parcels(), c.ID()
	for _, p := range parcels {
		s.Open = append(s.Open, p.Seller)
	}
	return none{}, forAll(c, len(parcels), func(i int) error { return tell(c, Open, Sellers, parcels[i].Seller, Opened{order, parcels[i].Cents}) })
}

func (s *Shipment) Deliver(c entity.Ctx, seller string) (none, error) {
	i := slices.Index(s.Open, seller)
	if i < 0 {
		return none{}, nil
	}
	s.Open = slices.Delete(s.Open, i, i+1)
	err := errors.Join(tell(c, Close, Sellers, seller, Delivered{c.ID()}), tell(c, Count, Customers, s.Customer, Customer{Parcels: 1}))
	if err == nil && len(s.Open) == 0 {
		err = tell(c, Note, Orders, c.ID(), "delivered")
	}
	return none{}, err
}

func (s *Shipment) due() (keys []entity.IndexKey, open []string) {
	if len(s.Open) > 0 {
		keys = []entity.IndexKey{{s.Carrier, s.At}}
	}
	return keys, s.Open
}

func deliverAll(ctx context.Context, in *entity.Client[Shipment], all []Parcel) error {
	for _, p := range all {
		if _, err := Deliver(ctx, in, p.Order, p.Seller); err != nil {
			return err
		}
	}
	return nil
}

func (s *Seller) Apply(event any) {
	switch e := event.(type) {
	case Opened:
		if s.Open == nil {
			s.Open = map[string]int64{}
		}
		s.Open[e.Order], s.Cents = e.Cents, s.Cents+e.Cents
	case Delivered:
		if _, ok := s.Open[e.Order]; !ok {
			s.Disorder++
		}
		s.Cents -= s.Open[e.Order]
		delete(s.Open, e.Order)
	}
}

func (s *Seller) Dashboard(none) (Board, error) {
	b := Board{Cents: s.Cents, Disorder: s.Disorder}
	for order, cents := range s.Open {
		b.Entries = append(b.Entries, Entry{order, cents})
	}
	return b, nil
}

// onTroupe is what a service's handlers would do. joined has the clients.
type onTroupe struct {
	joined context.Context
	Style
}

func join(to entity.Host, style Style, bank Bank) (*onTroupe, error) {
	entity.Provide(to, style)
	entity.Provide(to, bank)
	var sharding entity.Sharding
	if style.Together {
		sharding.Strategy = placement.Together{}
	}
	joined, err := entity.Join(context.Background(), to, sharding, Products, Stocks, Carts, Orders, Payments, Customers, Shipments, Carriers, Sellers, Saga)
	return &onTroupe{joined, style}, err
}

// unkeyed is for a call whose argument comes from a read. In a repeated request it may differ, which a key would refuse.
func unkeyed(ctx context.Context) context.Context { return entity.WithKey(ctx, "") }

func (t *onTroupe) list(ctx context.Context, product string, o Offer) error {
	_, err := List(ctx, Products.From(t.joined), product, o)
	return err
}

func (t *onTroupe) delist(ctx context.Context, product string) (int64, error) {
	gen, err := Delist(ctx, Products.From(t.joined), product, none{})
	return gen, unavailable(err)
}

func (t *onTroupe) reprice(ctx context.Context, product string, o Offer) error {
	_, err := Reprice(ctx, Products.From(t.joined), product, o)
	return unavailable(err)
}

func (t *onTroupe) add(ctx context.Context, customer, product string, units int64) error {
	o, err := Look(ctx, Products.From(t.joined), product, none{})
	if err == nil {
		_, err = Add(unkeyed(ctx), Carts.From(t.joined), customer, Line{product, units, o})
	}
	return unavailable(err)
}

func (t *onTroupe) clear(ctx context.Context, customer string) error {
	_, err := Clear(ctx, Carts.From(t.joined), customer, none{})
	return err
}

func (t *onTroupe) checkout(ctx context.Context, r Request) error {
	keyed := entity.WithKey(ctx, r.Order)
	if !t.Messages {
		paid, err := Checkout(keyed, Carts.From(t.joined), r.Customer, r)
		if err == nil && !paid {
			return ErrDeclined
		}
		return err
	}
	if _, err := Submit(keyed, Carts.From(t.joined), r.Customer, r); err != nil {
		return err
	}
	_, err := Saga.From(t.joined).Result(ctx, r.Order)
	return err
}

func (t *onTroupe) dashboard(ctx context.Context, seller string) (Board, error) {
	return Dashboard(ctx, Sellers.From(t.joined), seller, none{})
}

func (t *onTroupe) deliver(ctx context.Context, carrier string) error {
	var all []Parcel
	for e, err := range Due.Find(ctx, Shipments.From(t.joined), entity.IndexQuery{Prefix: entity.IndexKey{carrier}}) {
		if err != nil {
			return err
		}
		for _, seller := range e.Value {
			all = append(all, Parcel{e.ID, seller})
		}
		if len(all) >= roundSize {
			all = all[:roundSize]
			break
		}
	}
	if t.Messages || len(all) == 0 {
		return deliverAll(unkeyed(ctx), Shipments.From(t.joined), all)
	}
	_, err := Round(unkeyed(ctx), Carriers.From(t.joined), carrier, all)
	return err
}
