package main

import (
	"context"
	"slices"

	"github.com/troupe-go/troupe/workflow"
)

// refundCases are runs that were restarted after a compensation had begun. Each has charged twice,
// so the next generation must end it with two refunds that have different idempotency keys.
var refundCases = []runCase{
	{
		name: "refunded", since: 10, body: refundAndChargeAgain, verify: verifyTwoRefunds,
		leave: func(r run) {
			r.awaitStatus(workflow.Failed)
			must(r.Restart(r.ctx, r.id, workflow.From("charge")))
			r.awaitAttempts("charge", 2)
		},
		wantErr: errRefused, attempts: map[string]int{"refund": 2},
	},
	{
		name: "refunding", since: 10, until: 12, body: hangInRefund, verify: verifyTwoRefunds,
		leave: func(r run) {
			r.awaitAttempts("refund", 1)
			must(r.Restart(r.ctx, r.id, workflow.From("charge")))
			r.awaitAttempts("refund", 2)
		},
		wantErr: errRefused, attempts: map[string]int{"charge": 2},
	},
}

// refundAndChargeAgain registers its refund before the charge, so a restart keeps the registration
// and stores that the refund had ended. The second charge lasts until the crash.
func refundAndChargeAgain(w workflow.Ctx, from int) (string, error) {
	refundOnFailure(w, nil)
	effect := w.ID() + " charge"
	_, err := step(w, "charge", func(ctx context.Context) error {
		if len(recorded(effect)) == 1 {
			return nil
		}
		return hangIn(ctx, from)
	})
	if err != nil {
		return "", err
	}
	return "", errRefused
}

// hangInRefund finishes no refund in the generation that starts it.
func hangInRefund(w workflow.Ctx, from int) (string, error) {
	if _, err := step(w, "charge", nil); err != nil {
		return "", err
	}
	refundOnFailure(w, func(ctx context.Context) error { return hangIn(ctx, from) })
	return "", errRefused
}

func refundOnFailure(w workflow.Ctx, refund func(context.Context) error) {
	w.OnFailure("undo", func(w workflow.Ctx) error {
		_, err := step(w, "refund", refund)
		return err
	})
}

func verifyTwoRefunds(r run) {
	for _, name := range []string{"charge", "refund"} {
		keys := slices.Compact(recorded(r.id + " " + name))
		equal("keys of "+r.id+" "+name, len(keys), 2)
	}
}
