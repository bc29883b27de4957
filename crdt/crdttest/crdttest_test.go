package crdttest_test

import (
	"maps"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/troupe-go/troupe/crdt"
	"github.com/troupe-go/troupe/crdt/crdttest"
)

type (
	sum     int
	last    int
	mean    int
	inPlace map[int]bool
)

func (a sum) Merge(b sum) sum    { return a + b }
func (last) Merge(b last) last   { return b }
func (a mean) Merge(b mean) mean { return (a + b) / 2 }

func (a inPlace) Merge(b inPlace) inPlace {
	if a == nil {
		return b
	}
	maps.Copy(a, b)
	return a
}

func increase[T ~int](r *rand.Rand, _ *crdt.Writer, v T) T { return v + T(1+r.IntN(100)) }

func TestViolationsAreFound(t *testing.T) {
	for want, err := range map[string]error{
		"not idempotent":  crdttest.Check(increase[sum]),
		"not commutative": crdttest.Check(increase[last]),
		"not empty":       crdttest.Check(increase[mean]),
		"modifies":        crdttest.Check(func(r *rand.Rand, _ *crdt.Writer, v inPlace) inPlace { return v.Merge(inPlace{r.Int(): true}) }),
		"undoes":          crdttest.Check(func(r *rand.Rand, _ *crdt.Writer, _ HighScore) HighScore { return HighScore{r.UintN(9)} }),
	} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want an error with %q", err, want)
		}
	}
}
