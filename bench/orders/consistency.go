package main

import (
	"errors"
	"fmt"
	"strings"
)

// check tests the twelve consistency conditions of clause 3.3.2. It also compares the stock with the order lines, and the data with what was acknowledged.
func check(all *data, acknowledged counts) error {
	var faults []string
	want := func(condition, of string, a, b int) {
		if a != b && len(faults) < 10 {
			faults = append(faults, fmt.Sprintf("condition %s at %s: %d and %d", condition, of, a, b))
		}
	}
	one := map[bool]int{true: 1}
	sum := map[string]int{}
	for _, h := range all.history {
		sum["paid"+id(h.W)] += h.Amount
		sum["paid"+id(h.W, h.D)] += h.Amount
		sum["paid"+id(h.CW, h.CD, h.C)] += h.Amount
	}
	for key, o := range all.orders {
		d, c := id(o.W, o.D), id(o.W, o.D, o.C)
		sum["orders"+d]++
		sum["highest"+d] = max(sum["highest"+d], o.Number)
		sum["deliveries"+c] += one[o.Carrier > 0 && o.Number >= customers-undelivered]
		want("4 and 6", key, o.Count, len(o.Lines))
		want("5", key, one[o.Carrier == 0], one[all.waiting[key]])
		if all.waiting[key] {
			want("2 and 3", key, 1, one[all.waiting[id(o.W, o.D, o.Number+1)] || o.Number+1 == all.districts[d].Next])
		}
		for _, l := range o.Lines {
			want("7", key, one[l.Delivered], one[o.Carrier > 0])
			sum["owed"+c] += l.Amount * one[l.Delivered]
			sum["sold"+id(l.Supply, l.Item)] += l.Quantity * one[o.Number >= customers]
		}
	}
	for key, d := range all.districts {
		sum["districts"+key[:5]] += d.YTD
		want("2", key, d.Next-1, sum["highest"+key])
		want("no gap", key, d.Next, sum["orders"+key])
		want("9", key, d.YTD, sum["paid"+key])
	}
	for key, w := range all.warehouses {
		want("1", key, w.YTD, sum["districts"+key])
		want("8", key, w.YTD, sum["paid"+key])
	}
	for key, c := range all.customers {
		want("10", key, c.Balance, sum["owed"+key]-sum["paid"+key])
		want("12", key, c.Balance+c.Paid, sum["owed"+key])
		want("deliveries", key, c.Deliveries, sum["deliveries"+key])
	}
	for key, s := range all.stock {
		want("stock", key, s.YTD, sum["sold"+key])
	}
	n := warehouses * districts
	want("11", "all", len(all.orders)-len(all.waiting), n*(customers-undelivered)+int(acknowledged["delivered"]))
	want("acknowledged", "orders", len(all.orders), n*customers+int(acknowledged["new-order"]))
	want("acknowledged", "payments", len(all.history), int(acknowledged["payment"]))
	want("complete", "all", len(all.warehouses)+len(all.districts)+len(all.customers)+len(all.stock), warehouses*(1+items)+n*(1+customers))
	if faults != nil {
		return errors.New(strings.Join(faults, "; "))
	}
	return nil
}
