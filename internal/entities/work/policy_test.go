package work

import (
	"math"
	"testing"
	"time"
)

func TestCompletePolicy(t *testing.T) {
	const day, century = 24 * time.Hour, 100 * 365 * 24 * time.Hour
	for name, c := range map[string]struct {
		given, want Policy
		endless     bool
	}{
		"defaults":      {Policy{}, Policy{Attempts: math.MaxInt, RetryFor: day, First: time.Second, Longest: time.Minute, Timeout: 10 * time.Minute}, false},
		"attempts":      {Policy{Attempts: 3}, Policy{Attempts: 3, RetryFor: Forever, First: time.Second, Longest: time.Minute, Timeout: 10 * time.Minute}, false},
		"both limits":   {Policy{Attempts: 3, RetryFor: time.Hour}, Policy{Attempts: 3, RetryFor: time.Hour, First: time.Second, Longest: time.Minute, Timeout: 10 * time.Minute}, false},
		"no limit":      {Policy{RetryFor: Forever}, Policy{Attempts: math.MaxInt, RetryFor: Forever, First: time.Second, Longest: time.Minute, Timeout: 10 * time.Minute}, true},
		"a long first":  {Policy{First: time.Hour}, Policy{Attempts: math.MaxInt, RetryFor: day, First: time.Hour, Longest: time.Hour, Timeout: 10 * time.Minute}, false},
		"a short limit": {Policy{Longest: time.Millisecond}, Policy{Attempts: math.MaxInt, RetryFor: day, First: time.Millisecond, Longest: time.Millisecond, Timeout: 10 * time.Minute}, false},
		"huge times":    {Policy{Longest: Forever, Timeout: Forever}, Policy{Attempts: math.MaxInt, RetryFor: day, First: time.Second, Longest: century, Timeout: century}, false},
	} {
		if got, err := c.given.Complete(); got != c.want || err != nil || got.Endless() != c.endless {
			t.Errorf("%s: got %+v, %v, endless %v; want %+v, endless %v", name, got, err, got.Endless(), c.want, c.endless)
		}
	}
	for _, p := range []Policy{{Attempts: -1}, {RetryFor: -1}, {First: -1}, {Longest: -1}, {Timeout: -1}, {First: 2, Longest: 1}} {
		if _, err := p.Complete(); err == nil {
			t.Errorf("%+v is accepted", p)
		}
	}
}

func TestRetry(t *testing.T) {
	p := Policy{Attempts: 2000, RetryFor: time.Hour, First: time.Second, Longest: time.Minute}
	for name, c := range map[string]struct {
		failures int
		elapsed  time.Duration
		jitter   float64
		want     time.Duration // 0 for no retry
	}{
		"first":               {1, 0, 0, time.Second},
		"doubled":             {4, 0, 0, 8 * time.Second},
		"most jitter":         {4, 0, 1, 6400 * time.Millisecond},
		"longest":             {7, 0, 0, time.Minute},
		"no overflow":         {1999, 0, 0, time.Minute},
		"last attempt failed": {2000, 0, 0, 0},
		"up to the limit":     {7, time.Hour - time.Second, 0, time.Second},
		"at the limit":        {7, time.Hour, 0, 0},
		"clock set back":      {1, -Forever, 0, time.Second},
	} {
		if got, ok := p.Retry(c.failures, c.elapsed, c.jitter); ok != (c.want > 0) || ok && got != c.want {
			t.Errorf("%s: Retry = %v, %v; want %v", name, got, ok, c.want)
		}
	}
}
