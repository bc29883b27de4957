package main

import (
	"context"
	"fmt"
	"math/rand/v2"

	"github.com/troupe-go/troupe/entity"
)

// The scale. TPC-C has 3,000 customers for each district and 100,000 items. Its terminals pause, and these do not.
const (
	districts   = 10
	customers   = 60 // of a district; each begins with one order
	names       = customers / 3
	undelivered = customers * 3 / 10
)

var (
	warehouses = 4 // each has a terminal for each district
	items      = 3000
)

const errNoItem = entity.Error("no such item")

const (
	newOrder = iota
	payment
	orderStatus
	delivery
	stockLevel
)

var kinds = [...]string{"new-order", "payment", "order-status", "delivery", "stock-level"}

// The rows of the tables, which are also the states of the entities.
type (
	Warehouse struct {
		Tax, YTD int
		Address  string
	}
	District struct {
		Tax, YTD, Next int
		Address        string
	}
	Customer struct {
		W, D, C                                                  int
		Last, First, Data                                        string
		BadCredit                                                bool
		Discount, Balance, Paid, Payments, Deliveries, LastOrder int
	}
	Item struct {
		Price int
		Data  string
	}
	Stock struct {
		Quantity, YTD, Orders, Remote int
		Data                          string
	}
	Line struct {
		Item, Supply, Quantity, Amount int
		Info                           string
		Delivered                      bool
	}
	Order struct {
		W, D, Number, C, Carrier, Count int
		Lines                           []Line
	}
	History struct{ W, D, CW, CD, C, Amount int }

	// A Request is the input of any transaction. Last, if it is set, selects the customer in place of C.
	Request struct {
		Key, Last               string
		W, D, CW, CD, C, Amount int // the amount is also the carrier, and the threshold
		Lines                   []Line
	}
)

// A system is one implementation. The result of a delivery is the number of its orders.
type system interface {
	fill(*data) error
	do(ctx context.Context, kind int, r Request) (int, error)
	dump() (*data, error)
	counters() counts
}

// data is a whole database, by ID.
type data struct {
	warehouses map[string]Warehouse
	districts  map[string]District
	customers  map[string]Customer
	items      map[string]Item
	stock      map[string]Stock
	orders     map[string]Order
	history    map[string]History
	waiting    map[string]bool // the table NEW-ORDER
}

func newData() *data {
	return &data{map[string]Warehouse{}, map[string]District{}, map[string]Customer{}, map[string]Item{}, map[string]Stock{}, map[string]Order{}, map[string]History{}, map[string]bool{}}
}

// id sorts as its numbers do.
func id(numbers ...int) string {
	b := make([]byte, 0, 6*len(numbers))
	for _, n := range numbers {
		b = append(b, '-', byte('0'+n/10000), byte('0'+n/1000%10), byte('0'+n/100%10), byte('0'+n/10%10), byte('0'+n%10))
	}
	return string(b[1:])
}

func initial() *data {
	all, r := newData(), rand.New(rand.NewPCG(1, 1))
	text := func(n int) string {
		b := make([]byte, n)
		for i := range b {
			b[i] = byte('a' + r.IntN(26))
		}
		return string(b)
	}
	for i := range items {
		all.items[id(i)] = Item{100 + r.IntN(9900), text(60)}
	}
	for w := range warehouses {
		all.warehouses[id(w)] = Warehouse{Tax: r.IntN(2000), Address: text(70)}
		for i := range items {
			all.stock[id(w, i)] = Stock{Quantity: 10 + r.IntN(91), Data: text(280)}
		}
		for d := range districts {
			all.districts[id(w, d)] = District{Tax: r.IntN(2000), Next: customers, Address: text(70)}
			for c, number := range r.Perm(customers) {
				all.customers[id(w, d, c)] = Customer{W: w, D: d, C: c, Last: fmt.Sprint("name", c%names), First: text(12), Data: text(500), BadCredit: r.IntN(10) == 0, Discount: r.IntN(5000), LastOrder: number}
				o, waits := Order{W: w, D: d, Number: number, C: c, Carrier: 1, Count: 5 + r.IntN(11)}, number >= customers-undelivered
				for range o.Count {
					l := Line{Item: r.IntN(items), Supply: w, Quantity: 5, Info: text(24), Delivered: !waits}
					if waits {
						o.Carrier, l.Amount, all.waiting[id(w, d, number)] = 0, 1+r.IntN(999999), true
					}
					o.Lines = append(o.Lines, l)
				}
				all.orders[id(w, d, number)] = o
			}
		}
	}
	return all
}
