//go:build full || acceptance

package workflow_test

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/workflow"
)

// The debit is under way when the run is cancelled, so its refund is not registered yet. New code that stopped
// at the renamed call would end the run without that refund.
func TestACancellationDoesNotPassOverARenamedCall(t *testing.T) {
	for name, c := range map[string]struct {
		calls  []string // of the new code; the last one's refund is registered
		stalls bool
	}{
		"renamed":        {[]string{"charge"}, true},
		"unchanged":      {[]string{"debit"}, false},
		"an equal call":  {[]string{"deposit", "debit"}, true},
		"no call at all": {nil, true},
	} {
		t.Run(name, func(t *testing.T) {
			inLab(t, func(t *testing.T, l *lab) {
				var open atomic.Bool
				accounts := entity.Stored[int]("account")
				debit := entity.Method(accounts, "debit", func(sum *int, _ entity.Ctx, n int) (int, error) {
					if !open.Load() {
						return 0, entity.ErrTemporary
					}
					*sum += n
					return *sum, nil
				})
				ok(accounts.In(l.sandbox))
				order := func(calls ...string) function {
					return func(w workflow.Ctx) (string, error) {
						for _, call := range calls {
							_, err := workflow.Call(w, call, debit, "ann", 10)
							if err != nil {
								return "", err
							}
						}
						if len(calls) > 0 {
							l.undo(w, "refund")
						}
						return "", workflow.Sleep(w, "packing", time.Hour)
					}
				}
				l.start(order("debit"))
				check(l.Cancel(t.Context(), "a"))
				l.deploy(order(c.calls...))
				open.Store(true)
				time.Sleep(time.Hour)
				if !c.stalls {
					equal(t, ok(l.Status(t.Context(), "a")).Status, workflow.Cancelled)
					return
				}
				l.expect(workflow.Stalled, "")
				l.deploy(order("debit"))
				check(l.Retry(t.Context(), "a"))
				l.expect(workflow.Cancelled, "refund")
			})
		})
	}
}
