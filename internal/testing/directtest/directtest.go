// Package directtest chooses whether a node's runs make their calls directly or as requests, so that a test can
// compare the two.
package directtest

import (
	"math/rand/v2"

	"github.com/troupe-go/troupe/internal/workflows/runentity"
)

// A Mode says which methods are called directly. All other rules of direct calls still apply.
type Mode string

// The modes.
const (
	Default Mode = "default" // those that have qualified
	Never   Mode = "never"
	Always  Mode = "always"
	Random  Mode = "random" // for each call
)

// Forced returns the modes other than Default.
func Forced() []Mode { return []Mode{Never, Always, Random} }

// Set gives a node the mode.
func (m Mode) Set(n interface {
	Component(key any, create func() any) any
},
) {
	if m != Default {
		runentity.StandingsOf(n.Component).Override.Store(new(func() bool { return m == Always || m == Random && rand.N(2) == 0 }))
	}
}
