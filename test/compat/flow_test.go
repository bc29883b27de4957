//go:build full || acceptance

package compat

import (
	"errors"
	"testing"
	"testing/synctest"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/deliver/flow"
)

func TestFlowPortName(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node, _, _ := startPair(t, troupe.Config{})
		_, err := flow.Stream[int]{Name: "s"}.Produce(t.Context(), node)
		check(t, err)
		if _, err := node.Open("troupe.flow", discard{}); !errors.Is(err, troupe.ErrPortTaken) {
			t.Errorf("Open = %v; want the port to be open already", err)
		}
	})
}
