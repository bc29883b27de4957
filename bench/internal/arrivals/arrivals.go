// Package arrivals offers an open-loop load: operations start at random times, whether or not
// earlier ones have ended.
package arrivals

import (
	"math/rand/v2"
	"slices"
	"sync"
	"time"
)

// Offer starts rate operations a second for about the given length, and waits for all of them.
// An operation gets its planned time and returns its latency. The latencies are sorted.
func Offer(rate float64, length time.Duration, operation func(planned time.Time) time.Duration) []time.Duration {
	var running sync.WaitGroup
	latencies := make([]time.Duration, int(rate*length.Seconds()))
	due := time.Now()
	for i := range latencies {
		due = due.Add(time.Duration(rand.ExpFloat64() / rate * float64(time.Second)))
		time.Sleep(time.Until(due))
		planned := due
		running.Go(func() { latencies[i] = operation(planned) })
	}
	running.Wait()
	slices.Sort(latencies)
	return latencies
}

// Quantile returns milliseconds, or 0 if there are no durations.
func Quantile(sorted []time.Duration, q float64) float64 {
	if len(sorted) == 0 {
		return 0
	}
	return sorted[int(q*float64(len(sorted)))].Seconds() * 1000
}
