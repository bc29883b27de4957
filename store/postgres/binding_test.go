//go:build full || acceptance

package postgres

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestWriterForgetsOnlyIdleEntities(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var all writerStates
		write := func(entity string) (known bool) {
			w := all.take("w", wallets)
			defer all.put("w", w)
			known = w.entities.get(entity).head == 2
			w.entities.set(entity, entityState{head: 2})
			return known
		}
		write("idle")
		write("busy")
		for range 10 {
			if time.Sleep(generationLength / 2); !write("busy") {
				t.Fatal("a busy entity was forgotten")
			}
		}
		if write("idle") {
			t.Error("a busy writer has kept an idle entity")
		}
		time.Sleep(4 * generationLength)
		if c := all.take("w", wallets).entities; c.current != nil || c.previous != nil {
			t.Errorf("an idle writer has kept %v", c)
		}
	})
}
