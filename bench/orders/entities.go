package main

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/bench/internal/versus"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/placement"
)

type (
	none = entity.None
	ctx  = entity.Ctx
)

// A style says which of the reference manual's hints the application takes. Without any, it follows the specification's
// steps with what the guides teach.
type style struct {
	ordered bool // calls are in the order of the locks, and the hot entity is last
	cached  bool // prices and the warehouse's tax, which never change, are read before the transaction from cached views
	noFind  bool // names are looked up before the transaction, and a carrier remembers the next order of each district
	grouped bool // a warehouse's entities are on one node

	together bool // all entities are on one node
	locked   bool // no view is optimistic
	renamed  bool // the type of warehouses is named "depot", which sorts before most others
}

// styleOf takes "plain", "tuned", or hints such as "ordered_cached".
func styleOf(name string) style {
	has := func(hint string) bool { return name == "tuned" || strings.Contains(name, hint) }
	names := func(option string) bool { return strings.Contains(name, option) }
	return style{has("ordered"), has("cached"), has("nofind"), has("grouped"), names("together"), names("locked"), names("renamed")}
}

// A table is a type whose whole state can be set and read.
type table[S any] struct {
	*entity.Type[S]
	put entity.Op[S, S, none]
	get entity.ViewOp[S, none, S]
}

func newTable[S any](name string) table[S] {
	t := entity.Stored[S](name)
	return table[S]{
		t,
		entity.Method(t, "put", func(s *S, _ ctx, to S) (none, error) { *s = to; return none{}, nil }),
		entity.View(t, "get", func(s *S, _ none) (S, error) { return *s, nil }),
	}
}

func (t table[S]) fill(app context.Context, rows map[string]S) error {
	ids := slices.Collect(maps.Keys(rows))
	return versus.Each(len(ids), 256, func(i int) error { return only(t.put(app, t.From(app), ids[i], rows[ids[i]])) })
}

func (t table[S]) dump(app context.Context, rows map[string]S) error {
	var ids []string
	for id, err := range t.From(app).IDs(app, "") {
		ids = append(ids, id)
		if err != nil {
			return err
		}
	}
	var mu sync.Mutex
	return versus.Each(len(ids), 256, func(i int) error {
		s, err := t.get(app, t.From(app), ids[i], none{})
		mu.Lock()
		defer mu.Unlock()
		rows[ids[i]] = s
		return err
	})
}

func only[R any](_ R, err error) error { return err }

// A Carrier makes the deliveries of one warehouse, and counts them.
type Carrier struct{ Delivered [districts]int }

type onTroupe struct {
	style
	app        context.Context
	executions [len(kinds)]atomic.Int64

	warehouses table[Warehouse]
	districts  table[District]
	customers  table[Customer]
	items      table[Item]
	stock      table[Stock]
	orders     table[Order]
	history    table[History]
	carriers   table[Carrier]

	byName        *entity.Index[Customer, int]
	waiting       *entity.Index[Order, none]
	tax           entity.ViewOp[Warehouse, none, int]
	quantity      entity.ViewOp[Stock, none, int]
	order, status entity.Op[Customer, Request, int]
	pay           entity.Op[History, Request, int]
	deliver       entity.Op[Carrier, Request, int]
}

func join(n *troupe.Node, how style) (s *onTroupe, err error) {
	historyName, sharding := "history", entity.Sharding{Shards: 30, Idle: time.Hour}
	if how.ordered {
		historyName = "cash" // an initiator should sort first
	}
	warehouseName := "warehouse"
	if how.renamed {
		warehouseName = "depot"
	}
	if how.together {
		sharding.Strategy = placement.Together{}
	}
	if how.grouped {
		sharding.Strategy = placement.Together{Group: func(id string) string { return id[:min(5, len(id))] }}
	}
	s = &onTroupe{
		style: how, warehouses: newTable[Warehouse](warehouseName), districts: newTable[District]("district"), customers: newTable[Customer]("customer"),
		items: newTable[Item]("item"), stock: newTable[Stock]("stock"), orders: newTable[Order]("order"), history: newTable[History](historyName), carriers: newTable[Carrier]("carrier"),
	}
	s.declareOrders()
	s.declareStatus()
	s.declarePayments()
	s.declareDeliveries()
	s.app, err = entity.Join(context.Background(), n, sharding, s.warehouses.Type, s.districts.Type, s.customers.Type, s.items.Type, s.stock.Type, s.orders.Type, s.history.Type, s.carriers.Type)
	return s, err
}

func (s *onTroupe) declareOrders() {
	type sale struct{ Quantity, D, Remote int }
	s.tax = entity.View(s.warehouses.Type, "tax", func(w *Warehouse, _ none) (int, error) { return w.Tax, nil })
	if !s.locked {
		s.tax, s.items.get = s.tax.Optimistic(), s.items.get.Optimistic()
	}
	s.quantity = entity.View(s.stock.Type, "quantity", func(s *Stock, _ none) (int, error) { return s.Quantity, nil })
	take := entity.Method(s.stock.Type, "take", func(s *Stock, _ ctx, a sale) (string, error) {
		s.Quantity -= a.Quantity
		if s.Quantity < 10 {
			s.Quantity += 91
		}
		s.YTD, s.Orders, s.Remote = s.YTD+a.Quantity, s.Orders+1, s.Remote+a.Remote
		return s.Data[24*a.D:][:24], nil
	})
	number := entity.Method(s.districts.Type, "number", func(d *District, _ ctx, _ none) (District, error) { d.Next++; return *d, nil })
	s.order = entity.Transaction(s.customers.Type, "order", func(me *Customer, c ctx, r Request) (total int, _ error) {
		s.executions[newOrder].Add(1)
		tax := func() (err error) {
			r.Amount, err = s.tax(c, s.warehouses.On(c), id(r.W), none{})
			return err
		}
		if !s.cached && !s.ordered {
			if err := tax(); err != nil {
				return 0, err
			}
		}
		d, err := number(c, s.districts.On(c), id(r.W, r.D), none{})
		for i := 0; i < len(r.Lines) && err == nil; i++ {
			l := &r.Lines[i]
			if !s.cached {
				err = s.price(c, s.items.On(c), l)
			}
			total += l.Amount
			if err == nil && l.Amount == 0 {
				err = errNoItem
			} else if err == nil {
				l.Info, err = take(c, s.stock.On(c), id(l.Supply, l.Item), sale{l.Quantity, r.D, min(1, l.Supply^r.W)})
			}
		}
		me.LastOrder = d.Next - 1
		if err == nil {
			_, err = s.orders.put(c, s.orders.On(c), id(r.W, r.D, me.LastOrder), Order{r.W, r.D, me.LastOrder, r.C, 0, len(r.Lines), r.Lines})
		}
		if err == nil && !s.cached && s.ordered {
			err = tax()
		}
		return total * (10000 - me.Discount) * (10000 + r.Amount + d.Tax) / 1e8, err
	})
}

func (s *onTroupe) declareStatus() {
	s.status = entity.Transaction(s.customers.Type, "status", func(me *Customer, c ctx, _ Request) (int, error) {
		s.executions[orderStatus].Add(1)
		o, err := s.orders.get(c, s.orders.On(c), id(me.W, me.D, me.LastOrder), none{})
		if err == nil && (o.C != me.C || o.Count == 0) {
			err = errors.New("the customer's last order is not there")
		}
		return o.Count, err
	})
}

func (s *onTroupe) price(c context.Context, in *entity.Client[Item], l *Line) error {
	item, err := s.items.get(c, in, id(l.Item), none{})
	l.Amount = l.Quantity * item.Price
	return err
}

// choose sets the customer to the middle one with the request's name, if it has one.
func (s *onTroupe) choose(c context.Context, in *entity.Client[Customer], r *Request) error {
	if r.Last == "" {
		return nil
	}
	var found []int
	for e, err := range s.byName.Find(c, in, entity.IndexQuery{Prefix: entity.IndexKey{r.CW, r.CD, r.Last}}) {
		found = append(found, e.Value)
		if err != nil {
			return err
		}
	}
	r.C, r.Last = found[(len(found)-1)/2], ""
	return nil
}

func (s *onTroupe) declarePayments() {
	s.byName = entity.NewIndex(s.customers.Type, "name", func(c *Customer) ([]entity.IndexKey, int) {
		return []entity.IndexKey{{c.W, c.D, c.Last, c.First}}, c.C
	})
	warehouse := entity.Method(s.warehouses.Type, "earn", func(w *Warehouse, _ ctx, n int) (string, error) { w.YTD += n; return w.Address, nil })
	district := entity.Method(s.districts.Type, "earn", func(d *District, _ ctx, n int) (string, error) { d.YTD += n; return d.Address, nil })
	customer := entity.Method(s.customers.Type, "pay", func(c *Customer, _ ctx, n int) (int, error) {
		c.Balance, c.Paid, c.Payments = c.Balance-n, c.Paid+n, c.Payments+1
		if c.BadCredit {
			c.Data = (strconv.Itoa(n) + c.Data)[:500]
		}
		return c.Balance, nil
	})
	s.pay = entity.Transaction(s.history.Type, "pay", func(h *History, c ctx, r Request) (balance int, err error) {
		s.executions[payment].Add(1)
		steps := []func(){
			func() { _, err = warehouse(c, s.warehouses.On(c), id(r.W), r.Amount) },
			func() { _, err = district(c, s.districts.On(c), id(r.W, r.D), r.Amount) },
			func() {
				err = s.choose(c, s.customers.On(c), &r)
				if err == nil {
					balance, err = customer(c, s.customers.On(c), id(r.CW, r.CD, r.C), r.Amount)
				}
			},
		}
		if s.ordered {
			slices.Reverse(steps)
		}
		for i := 0; i < len(steps) && err == nil; i++ {
			steps[i]()
		}
		*h = History{r.W, r.D, r.CW, r.CD, r.C, r.Amount}
		return balance, err
	})
}

func (s *onTroupe) declareDeliveries() {
	type bill struct{ C, Amount int }
	if !s.noFind {
		s.waiting = entity.NewIndex(s.orders.Type, "waiting", func(o *Order) (keys []entity.IndexKey, _ none) {
			if o.Carrier == 0 {
				keys = append(keys, entity.IndexKey{o.W, o.D, o.Number})
			}
			return keys, none{}
		})
	}
	ship := entity.Method(s.orders.Type, "ship", func(o *Order, _ ctx, carrier int) (b bill, _ error) {
		for i := range o.Lines {
			o.Carrier, o.Lines[i].Delivered, b = carrier, true, bill{o.C, b.Amount + o.Lines[i].Amount}
		}
		return b, nil
	})
	charge := entity.Method(s.customers.Type, "charge", func(c *Customer, _ ctx, n int) (none, error) {
		c.Balance, c.Deliveries = c.Balance+n, c.Deliveries+1
		return none{}, nil
	})
	oldest := func(me *Carrier, c ctx, w, d int) (string, error) {
		if s.noFind {
			return id(w, d, customers-undelivered+me.Delivered[d]), nil
		}
		for e, err := range s.waiting.Find(c, s.orders.On(c), entity.IndexQuery{Prefix: entity.IndexKey{w, d}}) {
			return e.ID, err
		}
		return "", nil
	}
	s.deliver = entity.Transaction(s.carriers.Type, "deliver", func(me *Carrier, c ctx, r Request) (n int, _ error) {
		s.executions[delivery].Add(1)
		for d := range districts {
			var b bill
			order, err := oldest(me, c, r.W, d)
			if err == nil && order != "" {
				b, err = ship(c, s.orders.On(c), order, r.Amount)
			}
			if err == nil && b.Amount > 0 {
				n, me.Delivered[d] = n+1, me.Delivered[d]+1
				_, err = charge(c, s.customers.On(c), id(r.W, d, b.C), b.Amount)
			}
			if err != nil {
				return 0, err
			}
		}
		return n, nil
	})
}

func (s *onTroupe) do(c context.Context, kind int, r Request) (int, error) {
	keyed, people := entity.WithKey(c, r.Key), s.customers.From(s.app)
	if kind == orderStatus || s.noFind { // until it has its customer, an order's status has no initiator
		if err := s.choose(c, people, &r); err != nil {
			return 0, err
		}
	}
	switch kind {
	case payment:
		return s.pay(keyed, s.history.From(s.app), r.Key, r)
	case orderStatus:
		return s.status(c, people, id(r.W, r.D, r.C), r)
	case delivery:
		return s.deliver(keyed, s.carriers.From(s.app), id(r.W), r)
	case stockLevel:
		return s.lowStock(c, r)
	}
	if s.ordered {
		sortLines(r.Lines)
	}
	if s.cached {
		tax, err := s.tax(c, s.warehouses.From(s.app).WithMaxAge(time.Hour), id(r.W), none{})
		for i := 0; i < len(r.Lines) && err == nil; i++ {
			err = s.price(c, s.items.From(s.app).WithMaxAge(time.Hour), &r.Lines[i])
		}
		r.Amount = tax
		if err != nil {
			return 0, err
		}
	}
	return s.order(keyed, people, id(r.W, r.D, r.C), r)
}

// lowStock reads about 200 entities, which no transaction may. The specification asks only for committed data here.
func (s *onTroupe) lowStock(c context.Context, r Request) (int, error) {
	d, err := s.districts.get(c, s.districts.From(s.app), id(r.W, r.D), none{})
	var recent [20]Order
	if err == nil {
		err = versus.Each(len(recent), 20, func(i int) (err error) {
			recent[i], err = s.orders.get(c, s.orders.From(s.app), id(r.W, r.D, d.Next-1-i), none{})
			return err
		})
	}
	var sold []int
	for _, o := range recent {
		if err == nil && o.Count == 0 {
			err = errors.New("the district has counted an order that is not there")
		}
		for _, l := range o.Lines {
			sold = append(sold, l.Item)
		}
	}
	slices.Sort(sold)
	sold = slices.Compact(sold)
	var low atomic.Int64
	err = errors.Join(err, versus.Each(len(sold), 20, func(i int) error {
		n, err := s.quantity(c, s.stock.From(s.app), id(r.W, sold[i]), none{})
		if n < r.Amount {
			low.Add(1)
		}
		return err
	}))
	return int(low.Load()), err
}

func (s *onTroupe) fill(all *data) error {
	return errors.Join(s.warehouses.fill(s.app, all.warehouses), s.districts.fill(s.app, all.districts), s.customers.fill(s.app, all.customers),
		s.items.fill(s.app, all.items), s.stock.fill(s.app, all.stock), s.orders.fill(s.app, all.orders))
}

// dump also brings every entity into memory, and waits for the indexes.
func (s *onTroupe) dump() (*data, error) {
	all, carriers := newData(), map[string]Carrier{}
	err := errors.Join(s.warehouses.dump(s.app, all.warehouses), s.districts.dump(s.app, all.districts), s.customers.dump(s.app, all.customers), s.items.dump(s.app, all.items),
		s.stock.dump(s.app, all.stock), s.orders.dump(s.app, all.orders), s.history.dump(s.app, all.history), s.carriers.dump(s.app, carriers),
		s.choose(s.app, s.customers.From(s.app), &Request{Last: "name0"}))
	if !s.noFind {
		for e, failed := range s.waiting.Find(s.app, s.orders.From(s.app), entity.IndexQuery{}) {
			all.waiting[e.ID], err = true, errors.Join(err, failed)
		}
		return all, err
	}
	for key, o := range all.orders {
		if o.Number >= customers-undelivered+carriers[id(o.W)].Delivered[o.D] {
			all.waiting[key] = true
		}
	}
	return all, err
}

func (s *onTroupe) counters() counts {
	c := counts{}
	for i, kind := range kinds {
		c["executions "+kind] = float64(s.executions[i].Load())
	}
	return c
}
