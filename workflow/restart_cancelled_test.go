//go:build full || acceptance

package workflow_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/troupe-go/troupe/workflow"
)

func TestARestartAsCancelledRunsOnlyTheUndos(t *testing.T) {
	for name, shape := range map[string]func(l *lab, ship body) body{
		"a step that is retried": func(_ *lab, ship body) body { return ship },
		"after a Cancel":         func(_ *lab, ship body) body { return ship },
		"in a child":             func(l *lab, ship body) body { return l.childOf("delivery", ship) },
		"in a grandchild":        func(l *lab, ship body) body { return l.childOf("delivery", l.childOf("parcel", ship)) },
		"in WithoutCancel": func(l *lab, ship body) body {
			return func(w workflow.Ctx) error {
				_, err := workflow.WithoutCancel(w, asFunction(inOrder(ship, l.doing("bill"))))
				return err
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			inLab(t, func(t *testing.T, l *lab) {
				var hasCarrier, shipped atomic.Bool
				ship := func(w workflow.Ctx) error {
					_, err := workflow.Step(w, "ship", func(context.Context) (int, error) {
						if !hasCarrier.Load() {
							return 0, errors.New("no carrier")
						}
						shipped.Store(true)
						return 0, nil
					})
					return err
				}
				l.start(asFunction(inOrder(l.paired("charge"), shape(l, inOrder(l.undoOf("ship"), ship)), l.doing("mail"))))
				l.refusesRestart("only a terminated run", workflow.AsCancelled())
				if name == "after a Cancel" {
					check(l.Cancel(t.Context(), "a"))
					time.Sleep(time.Minute)
				}
				check(l.Terminate(t.Context(), "a", "fraud"))
				time.Sleep(time.Hour)
				hasCarrier.Store(true)
				ok(l.Restart(t.Context(), "a", workflow.AsCancelled()))
				l.expect(workflow.Cancelled, "charge -ship -charge")
				equal(t, shipped.Load(), false)
			})
		})
	}
}
