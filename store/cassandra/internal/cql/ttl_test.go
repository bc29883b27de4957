package cql

import (
	"testing"
	"time"
)

func TestNoTTLEndsAfter2038(t *testing.T) {
	const year = 365 * 24 * time.Hour
	for _, tt := range []struct {
		year int
		ttl  time.Duration
		want int
	}{
		{2027, time.Second, 2},
		{2027, 10 * year, 315_360_001},
		{2029, 10 * year, 0},
		{2037, 2 * year, 0},
	} {
		if got := secondsAt(tt.ttl, time.Date(tt.year, 1, 1, 0, 0, 0, 0, time.UTC)); got != tt.want {
			t.Errorf("a TTL of %v in %d = %d, want %d", tt.ttl, tt.year, got, tt.want)
		}
	}
}
