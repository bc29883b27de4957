package main

import (
	"testing"
	"testing/synctest"

	"github.com/troupe-go/troupe/internal/testing/tier"
)

func TestRateInVirtualTime(t *testing.T) {
	tier.Need(t, tier.Long)
	for _, name := range []string{"plain", "renamed"} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				rate := workload.VirtualRate(t, name)
				if rate < 1800 {
					t.Errorf("%.0f transactions a second, want at least 1,800", rate)
				}
			})
		})
	}
}
