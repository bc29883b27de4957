package troupetest

import (
	"testing"

	troupe "github.com/troupe-go/troupe"
)

// Report returns what Explore would fail with.
func Report[A any](t *testing.T, o Options, setup func(*troupe.Node) (A, error), scenario func(*Sim[A])) string {
	return explorer{t: t, options: o, setup: untyped(setup), scenario: func(r *run) { scenario(&Sim[A]{r.verdict, r}) }}.explore()
}
