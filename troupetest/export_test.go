//go:build full || acceptance

package troupetest

import (
	"io"
	"testing"

	troupe "github.com/troupe-go/troupe"
)

// Report returns what Explore would fail with.
func Report[A any](t *testing.T, o Options, setup func(*troupe.Node) (A, error), scenario func(*Sim[A])) string {
	return ReportTo(io.Discard, t, o, setup, scenario)
}

// ReportTo also writes what Explore would print at once.
func ReportTo[A any](early io.Writer, t *testing.T, o Options, setup func(*troupe.Node) (A, error), scenario func(*Sim[A])) string {
	return explorer{t: t, early: early, options: o, setup: untyped(setup), scenario: func(r *run) { scenario(&Sim[A]{r.verdict, r}) }}.explore()
}
