package overload

import (
	"testing"
	"time"
)

func TestAFewRoundTripsToADistantStoreImposeNoLimit(t *testing.T) {
	for _, c := range []struct {
		latency, took int // in milliseconds
		limited       bool
	}{{200, 606, false}, {200, 1100, true}, {2, 606, true}, {800, 1500, true}} {
		var l Limit
		l.Observe(time.Unix(1, 0), Batch{Work: 1, Writes: 1, Took: time.Duration(c.latency) * time.Millisecond, Uncut: true})
		l.Observe(time.Unix(3, 0), Batch{Work: 21, Writes: 9, Took: time.Duration(c.took) * time.Millisecond, Uncut: true})
		if limited := l.Current() > 0; limited != c.limited {
			t.Errorf("a batch of %d ms at a latency of %d ms gives the limit %d", c.took, c.latency, l.Current())
		}
	}
}
