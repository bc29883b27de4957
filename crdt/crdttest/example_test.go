package crdttest_test

import (
	"fmt"
	"math/rand/v2"

	"github.com/troupe-go/troupe/crdt"
	"github.com/troupe-go/troupe/crdt/crdttest"
)

type HighScore struct{ Points uint }

func (a HighScore) Merge(b HighScore) HighScore { return HighScore{max(a.Points, b.Points)} }

func ExampleCheck() {
	err := crdttest.Check(func(r *rand.Rand, _ *crdt.Writer, s HighScore) HighScore {
		return HighScore{max(s.Points, r.UintN(1000))}
	})
	fmt.Println(err)
	// Output: <nil>
}
