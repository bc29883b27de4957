package main

import (
	"context"
	"flag"
	"slices"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/workflow"
)

func init() {
	flag.BoolFunc("undos", "only hand runs with an Undo to older code and back; see undos.go", func(string) error {
		only = playUndos
		return nil
	})
}

// playUndos leaves two paid runs of version 1 in generation 1. Generation 2, whose code has version 0, executes
// neither, but stores their cancellations, and generation 3 finds both pairs intact. In the recording of release 0.10.0,
// a restart in generation 2 has also rewritten the log of one.
func playUndos(ctx context.Context, node *troupe.Node) {
	runs := must(newWorkflow("saga", func(w workflow.Ctx, _ int) (string, error) {
		w.Undo("charge", func(w workflow.Ctx) error {
			_, err := step(w, "refund", nil)
			return err
		})
		if _, err := step(w, "charge", nil); err != nil {
			return "", err
		}
		return word.Wait(w, "confirmation", entity.Forever)
	}, workflow.Version(*generation%2)).Join(node, sharding))
	for _, id := range []string{"cancelled", "rewritten"} {
		r := run{runs, ctx, id, 1}
		switch *generation {
		case 1:
			check(r.Start(ctx, id, 1))
			r.awaitStatus(workflow.Waiting)
		case 2:
			check(r.Cancel(ctx, id))
			await(ctx, id+" is held", true, func() any { return must(r.Status(ctx, id)).Held })
		default:
			r.awaitStatus(workflow.Cancelled)
			must(r.Restart(ctx, id))
			r.awaitStatus(workflow.Waiting)
			equal("keys of the charges of "+id, len(slices.Compact(recorded(id+" charge"))), 2)
			equal("refunds of "+id, len(recorded(id+" refund")), 1)
		}
	}
	check(node.Leave(ctx))
}
