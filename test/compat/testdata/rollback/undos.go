//go:build !release0.4.0 && !release0.5.0 && !release0.6.0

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

// An undoer is a workflow.Ctx from release 0.11.0 on.
type undoer interface {
	Undo(step string, undo func(workflow.Ctx) error)
}

// playUndos leaves two paid runs of version 1 in generation 1. Generation 2, whose code has version 0, executes
// neither, but stores their cancellations, and release 0.10.0 rewrites the log of one. Generation 3 finds both pairs intact.
func playUndos(ctx context.Context, node *troupe.Node) {
	runs := must(newWorkflow("saga", func(w workflow.Ctx, _ int) (string, error) {
		any(w).(undoer).Undo("charge", func(w workflow.Ctx) error {
			_, err := step(w, "refund", nil)
			return err
		})
		if _, err := step(w, "charge", nil); err != nil {
			return "", err
		}
		return word.Wait(w, "confirmation", entity.Forever)
	}, workflow.StrictReplay(), workflow.Version(*generation%2)).Join(node, sharding))
	for _, id := range []string{"cancelled", "rewritten"} {
		r := run{runs, ctx, id, 1}
		switch *generation {
		case 1:
			check(r.Start(ctx, id, 1))
			r.awaitStatus(workflow.Waiting)
		case 2:
			if id == "rewritten" && builtWith == "0.10.0" { // later releases refuse that restart
				must(r.Restart(ctx, id))
			}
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
