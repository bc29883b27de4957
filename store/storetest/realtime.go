package storetest

import (
	"slices"
	"strings"
	"testing"
)

// RunRealTime is [Run] for a driver whose goroutines cannot live in a synctest bubble. Its Harness
// sets Advance instead of Tick. It leaves out the tests that need the process's clock to be virtual,
// and one that takes 10,000 leases.
func RunRealTime(t *testing.T, empty func(t testing.TB) Harness) {
	leases := slices.DeleteFunc(ofLeases(), func(x test) bool {
		return strings.HasPrefix(x.name, "Handle") || strings.HasPrefix(x.name, "DWN")
	})
	for _, test := range slices.Concat(leases, ofState(), ofJournal(), ofTransactions()) {
		t.Run(test.name, func(t *testing.T) { test.run(t, newWorld(t, empty(t))) })
	}
	locks := slices.DeleteFunc(ofLocks(), func(x test) bool { return x.name == "LocksAsInMemory" || x.name == "SeatsInAStorm" })
	for _, test := range locks {
		t.Run(test.name, func(t *testing.T) { test.run(t, newWorld(t, empty(t))) })
	}
}
