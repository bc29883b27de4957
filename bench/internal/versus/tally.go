package versus

import (
	"encoding/json"
	"errors"
	"sync"
	"sync/atomic"
	"time"
)

// Counts are numbers by name.
type Counts map[string]float64

func (c Counts) add(other Counts, factor float64) {
	for name, n := range other {
		c[name] += factor * n
	}
}

// A Tally is what terminals have seen.
type Tally struct {
	Counts Counts
	Millis map[string][]float64 // by the kind of operation
	Facts  []json.RawMessage    // for System.Check
	Error  string
}

func (t *Tally) add(other Tally) {
	if t.Counts == nil {
		t.Counts, t.Millis = Counts{}, map[string][]float64{}
	}
	t.Counts.add(other.Counts, 1)
	for kind, all := range other.Millis {
		t.Millis[kind] = append(t.Millis[kind], all...)
	}
	t.Facts, t.Error = append(t.Facts, other.Facts...), max(t.Error, other.Error)
}

// Time records the latency of an operation.
func (t *Tally) Time(kind string, began time.Time) {
	t.Millis[kind] = append(t.Millis[kind], time.Since(began).Seconds()*1000)
}

// Done counts a unit of work. It adds to the rate only before the end of its round.
func (t *Tally) Done(end time.Time) {
	t.Counts["done"]++
	if time.Now().Before(end) {
		t.Counts["in time"]++
	}
}

// Fail counts an error.
func (t *Tally) Fail(kind string, err error) {
	t.Counts["errors"]++
	t.Error = kind + ": " + err.Error()
}

// together returns the sum of n concurrent calls of f.
func together(n int, f func(i int) Tally) (sum Tally) {
	var all sync.WaitGroup
	tallies := make([]Tally, n)
	for i := range tallies {
		all.Go(func() { tallies[i] = f(i) })
	}
	all.Wait()
	for _, t := range tallies {
		sum.add(t)
	}
	return sum
}

// work runs the terminals whose number has the given remainder.
func work(s System, remainder, of int, d time.Duration) Tally {
	end := time.Now().Add(d)
	return together(s.Terminals(), func(terminal int) (t Tally) {
		t.add(Tally{})
		if terminal%of == remainder {
			s.Run(terminal, end, &t)
		}
		return t
	})
}

// Each calls f for 0 to n-1, some at a time.
func Each(n, width int, f func(i int) error) error {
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
