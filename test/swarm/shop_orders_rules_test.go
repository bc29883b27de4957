//go:build full || acceptance

package swarm

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/workflow"
)

// A restored run gets as far as its first step, but cannot reach the bank. The bank may still have a
// reservation from before the restore. The run must undo it if it has already registered that undo.
func TestARestoreExcusesOnlyAnUndoThatTheRunHasNotRegistered(t *testing.T) {
	for _, c := range []struct {
		undo, effect string
		isOwed       bool
	}{
		{"before", "reserve", true},
		{"before", "charge", false},
		{"after", "reserve", false},
		{"after", "charge", false},
	} {
		t.Run(c.undo+"/"+c.effect, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l, o := newLifetime(t, 0, nil), &order{id: "a", undo: c.undo}
				l.orders = []*order{o}
				s := &shop{process: &process{conn: l.db.Connect(func() {})}, life: l}
				s.conn.Dead.Store(true)
				sandbox := entity.NewStrictSandbox()
				defer sandbox.Close()
				runs, err := workflow.New("checkout", s.checkout).In(sandbox)
				if err == nil {
					err = runs.Start(t.Context(), o.id, o.id)
				}
				if err != nil {
					t.Fatal(err)
				}
				time.Sleep(time.Second)

				var isOwed bool
				l.locked(func() { isOwed = !o.forgot(c.effect) })
				if isOwed != c.isOwed {
					t.Errorf("the check expects an undo: got %v, want %v", isOwed, c.isOwed)
				}
			})
		})
	}
}
