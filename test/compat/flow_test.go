//go:build full || acceptance

package compat

import (
	"errors"
	"testing"
	"testing/synctest"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/deliver/flow"
	"github.com/troupe-go/troupe/internal/basics/extension"
	"github.com/troupe-go/troupe/internal/cluster/node/mux"
)

func TestFlowPortName(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node, _, _ := startPair(t, troupe.Config{})
		_, err := flow.Stream[int]{Name: "s"}.Produce(t.Context(), node)
		check(t, err)
		if _, err := extension.Open(node).OpenPort(node, "troupe.flow", discard{}); !errors.Is(err, mux.ErrPortTaken) {
			t.Errorf("Open = %v; want the port to be open already", err)
		}
	})
}
