package main

import (
	"context"
	"errors"
	"fmt"
	"math/bits"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/troupe-go/troupe/bench/internal/versus"
)

func skewed(mask, n int) int { return (rand.N(mask+1) | rand.N(n)) % n }

// draw returns a terminal's next transaction, in the mix 45, 43, 4, 4, 4.
func draw(terminal int) (int, Request) {
	w, d := terminal%warehouses, rand.N(districts)
	r := Request{Key: fmt.Sprintf("%s-%016x", id(w), rand.Uint64()), W: w, D: d, CW: w, CD: d, C: skewed(15, customers)}
	elsewhere := func() int { return (w + 1 + rand.N(max(1, warehouses-1))) % warehouses }
	p := rand.N(100)
	selectsCustomer := p >= 45 && p < 92
	if selectsCustomer && rand.N(100) < 60 {
		r.Last = fmt.Sprint("name", skewed(3, names))
	}
	switch {
	case p < 45:
		for range 5 + rand.N(11) {
			l := Line{Item: skewed(1<<bits.Len(uint(items/16))-1, items), Supply: w, Quantity: 1 + rand.N(10)}
			if rand.N(100) == 0 {
				l.Supply = elsewhere()
			}
			r.Lines = append(r.Lines, l)
		}
		if rand.N(100) == 0 {
			r.Lines[len(r.Lines)-1].Item = items
		}
		return newOrder, r
	case p < 88:
		r.Amount = 100 + rand.N(499901)
		if rand.N(100) < 15 {
			r.CW, r.CD = elsewhere(), rand.N(districts)
		}
		return payment, r
	case p < 92:
		return orderStatus, r
	case p < 96:
		r.Amount = 1 + rand.N(10)
		return delivery, r
	}
	r.D, r.Amount = terminal/warehouses%districts, 10+rand.N(11)
	return stockLevel, r
}

func sortLines(lines []Line) {
	slices.SortFunc(lines, func(a, b Line) int { return (a.Supply-b.Supply)*2*items + a.Item - b.Item })
}

// transact runs a terminal's next transaction. A call that fails is counted, and repeated with its key.
func transact(s system, terminal int, end time.Time, t *versus.Tally) {
	kind, r := draw(terminal)
	began := time.Now()
	for range 3 {
		ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
		n, err := s.do(ctx, kind, r)
		cancel()
		if err != nil && !errors.Is(err, errNoItem) {
			t.Fail(kinds[kind], err)
			continue
		}
		t.Time(kinds[kind], began)
		t.Done(end)
		if err == nil {
			t.Counts[kinds[kind]]++
		}
		if kind == delivery {
			t.Counts["delivered"] += float64(n)
		}
		return
	}
}
