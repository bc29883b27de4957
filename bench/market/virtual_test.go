package main

import (
	"testing"
	"testing/synctest"

	"github.com/troupe-go/troupe/internal/testing/tier"
)

func TestRateInVirtualTime(t *testing.T) {
	tier.Need(t, tier.Long)
	skewed = true
	rates := map[string]float64{}
	for _, style := range []string{"plain", "concurrent", "sending", "tuned"} {
		t.Run(style, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { rates[style] = workload.VirtualRate(t, style) })
		})
	}
	if rates["sending"] < 2*rates["plain"] {
		t.Errorf("checkouts a second: %v; want sending to give twice the plain rate", rates)
	}
}
