package timing

import (
	"testing"
	"time"
)

func TestNextOnGrid(t *testing.T) {
	origin := time.Unix(100, 0)
	for at, want := range map[time.Duration]time.Duration{-11: -10, -10: 0, -1: 0, 0: 10, 1: 10, 9: 10, 10: 20, 25: 30} {
		if got := NextOnGrid(origin.Add(at), origin, 10).Sub(origin); got != want {
			t.Errorf("Next after %d = %d, want %d", at, got, want)
		}
	}
	if got := NextOnGrid(origin.Add(3), time.Time{}, 10).Sub(origin); got != 13 {
		t.Errorf("Next after 3 without an origin = %d, want 13", got)
	}
}
