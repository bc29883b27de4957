package limit

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"time"
)

const (
	defaultBurst = 50 * time.Millisecond
	longestRate  = 10 * 365 * 24 * time.Hour // of a period or a burst; it keeps sums from overflowing
	// longestKeyInterval bounds how long each key waits after the limit has moved.
	longestKeyInterval = time.Minute
)

// Numbers are the options of a declaration or an override. Nil means not given. They are stored.
type Numbers struct {
	PerKey  *int  `cbor:"1,keyasint,omitempty"`
	KeyRate *Rate `cbor:"2,keyasint,omitempty"`
	Total   *int  `cbor:"3,keyasint,omitempty"`
	Rate    *Rate `cbor:"4,keyasint,omitempty"`
	Burst   *int  `cbor:"5,keyasint,omitempty"`
}

// A Rate is a number of grants in a period.
type Rate struct {
	Count  int           `cbor:"1,keyasint"`
	Period time.Duration `cbor:"2,keyasint"`
}

// interval returns the time between two grants, rounded up, or 0 for nil.
func (r *Rate) interval() time.Duration {
	if r == nil {
		return 0
	}
	return (r.Period-1)/time.Duration(r.Count) + 1
}

func valueOf(n *int) int {
	if n == nil {
		return 0
	}
	return *n
}

// Check reports invalid numbers. The other methods need valid ones.
func (n Numbers) Check() error {
	counts := []*int{n.PerKey, n.Total}
	for _, r := range []*Rate{n.KeyRate, n.Rate} {
		if r == nil {
			continue
		}
		if r.Period <= 0 || r.Period > longestRate {
			return errors.New("a rate needs a positive period of up to 10 years")
		}
		counts = append(counts, &r.Count)
	}
	for _, count := range counts {
		if count != nil && *count <= 0 {
			return errors.New("PerKey, KeyRate, Total and Rate must be positive; a pause allows nothing")
		}
	}
	switch {
	case n.KeyRate.interval() > longestKeyInterval:
		return errors.New("a KeyRate must allow at least one attempt a minute")
	case n.Burst == nil:
	case n.Rate == nil:
		return errors.New("a Burst needs a Rate")
	case *n.Burst < 0 || int64(*n.Burst) > int64(longestRate/n.Rate.interval()):
		return errors.New("a Burst must be from 0 to what the Rate allows in 10 years")
	}
	return nil
}

// over returns n, with the numbers of base where it has none. A burst belongs to its rate.
func (n Numbers) over(base Numbers) Numbers {
	n.PerKey = cmp.Or(n.PerKey, base.PerKey)
	n.KeyRate = cmp.Or(n.KeyRate, base.KeyRate)
	n.Total = cmp.Or(n.Total, base.Total)
	if n.Rate == nil {
		n.Rate, n.Burst = base.Rate, base.Burst
	}
	return n
}

func (n Numbers) burst() int {
	if n.Burst == nil && n.Rate != nil {
		return int(defaultBurst / n.Rate.interval())
	}
	return valueOf(n.Burst)
}

// String returns the options as a program writes them, such as "PerKey(1) Total(5)".
func (n Numbers) String() string {
	var options []string
	if n.PerKey != nil {
		options = append(options, fmt.Sprintf("PerKey(%d)", *n.PerKey))
	}
	if n.KeyRate != nil {
		options = append(options, fmt.Sprintf("KeyRate(%d, %v)", n.KeyRate.Count, n.KeyRate.Period))
	}
	if n.Total != nil {
		options = append(options, fmt.Sprintf("Total(%d)", *n.Total))
	}
	if n.Rate != nil {
		options = append(options, fmt.Sprintf("Rate(%d, %v)", n.Rate.Count, n.Rate.Period))
	}
	if n.burst() > 0 {
		options = append(options, fmt.Sprintf("Burst(%d)", n.burst()))
	}
	return cmp.Or(strings.Join(options, " "), "no bounds")
}
