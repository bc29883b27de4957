package main

import (
	"context"
	"errors"
	"fmt"
	"math/bits"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"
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

// A tally is what terminals have seen.
type tally struct {
	Counts counts
	Millis [len(kinds)][]float64
	Error  string
}

func (t *tally) add(other tally) {
	if t.Counts == nil {
		t.Counts = counts{}
	}
	t.Counts.add(other.Counts, 1)
	for i := range kinds {
		t.Millis[i] = append(t.Millis[i], other.Millis[i]...)
	}
	t.Error = max(t.Error, other.Error)
}

// work runs the terminals whose number has the given remainder.
func work(s system, remainder, of int, d time.Duration) (sum tally) {
	var all sync.WaitGroup
	tallies, end := make([]tally, warehouses*districts), time.Now().Add(d)
	for terminal := remainder; terminal < len(tallies); terminal += of {
		t := &tallies[terminal]
		t.Counts = counts{}
		all.Go(func() {
			for time.Now().Before(end) {
				t.transact(s, terminal, end)
			}
		})
	}
	all.Wait()
	for _, t := range tallies {
		sum.add(t)
	}
	return sum
}

// transact runs a terminal's next transaction. A call that fails is counted, and repeated with its key.
func (t *tally) transact(s system, terminal int, end time.Time) {
	kind, r := draw(terminal)
	began := time.Now()
	for range 3 {
		ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
		n, err := s.do(ctx, kind, r)
		cancel()
		if err != nil && !errors.Is(err, errNoItem) {
			t.Counts["errors"]++
			t.Error = kinds[kind] + ": " + err.Error()
			continue
		}
		t.Millis[kind] = append(t.Millis[kind], time.Since(began).Seconds()*1000)
		t.Counts["done"]++
		if time.Now().Before(end) {
			t.Counts["in time"]++
		}
		if err == nil {
			t.Counts[kinds[kind]]++
		}
		if kind == delivery {
			t.Counts["delivered"] += float64(n)
		}
		return
	}
}

// each calls f for 0 to n-1, some at a time.
func each(n, width int, f func(i int) error) error {
	var next atomic.Int64
	var all sync.WaitGroup
	errs := make([]error, min(n, width))
	for w := range errs {
		all.Go(func() {
			for errs[w] == nil {
				i := int(next.Add(1))
				if i > n {
					return
				}
				errs[w] = f(i - 1)
			}
		})
	}
	all.Wait()
	return errors.Join(errs...)
}
