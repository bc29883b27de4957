package timing

import (
	"math"
	"testing"
	"time"
)

func TestBackoffDoublesUpToItsLimit(t *testing.T) {
	for _, tt := range []struct {
		failures           int
		first, limit, want time.Duration
	}{
		{-1, 10, 85, 10},
		{0, 10, 85, 10},
		{3, 10, 85, 80},
		{4, 10, 85, 85},
		{0, 90, 85, 85},
		{1000, 0, 85, 0},
		{1000, 10, 85, 85},
		{40, time.Hour, math.MaxInt64, math.MaxInt64},
	} {
		if got := Backoff(tt.failures, tt.first, tt.limit); got != tt.want {
			t.Errorf("%+v: got %v", tt, got)
		}
	}
}

func TestTheZeroTimeIsNoDeadline(t *testing.T) {
	none, early, late := time.Time{}, time.Unix(1, 0), time.Unix(2, 0)
	if got := Earliest(none, late, none, early, none); !got.Equal(early) {
		t.Errorf("Earliest = %v, want %v", got, early)
	}
	for deadline, want := range map[time.Time]bool{none: false, early: true, late: false} {
		if got := Due(deadline, early); got != want {
			t.Errorf("Due(%v, %v) = %t", deadline, early, got)
		}
	}
}
