package main

import (
	"context"
	"errors"
	"flag"
	"fmt"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/workflow"
)

func init() {
	flag.BoolFunc("outcomes", "only undo steps that an earlier generation has stored; see outcomes.go", func(string) error {
		only = playOutcomes
		return nil
	})
}

// playOutcomes leaves runs whose step has succeeded, was rejected or has run out of attempts. The next generation
// cancels them, and each undo must get the outcome of its step.
func playOutcomes(ctx context.Context, node *troupe.Node) {
	outcomes := []entity.Outcome{entity.Succeeded, entity.Rejected, entity.Unknown}
	failures := []error{nil, errRefused, errors.New("no answer")}
	runs := must(newWorkflow("payment", func(w workflow.Ctx, i int) (string, error) {
		w.Undo("charge", func(w workflow.Ctx) error {
			_, outcome, _ := workflow.UndoOutcome[int](w)
			_, err := step(w, fmt.Sprint("undo ", outcome), nil)
			return err
		})
		_, _ = workflow.Step(w, "charge", func(context.Context) (int, error) { return 0, failures[i] }, entity.Attempts(1))
		return word.Wait(w, "confirmation", entity.Forever)
	}).Join(node, sharding))
	runOf := func(from, i int) run { return run{runs, ctx, fmt.Sprint("payment-", from, "-", i), from} }
	for i, outcome := range outcomes {
		if *generation > 1 {
			earlier := runOf(*generation-1, i)
			check(earlier.Cancel(ctx, earlier.id))
			earlier.awaitStatus(workflow.Cancelled)
			undo := fmt.Sprint(earlier.id, " undo ", outcome)
			equal("attempts of "+undo, len(recorded(undo)), 1)
		}
		own := runOf(*generation, i)
		check(own.Start(ctx, own.id, i))
		own.awaitPending("confirmation")
	}
	check(node.Leave(ctx))
}
