package main

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/troupe-go/troupe/internal/basics/printable"
	"github.com/troupe-go/troupe/workflow"
)

// This file shows the differences that "troupe workflows skip" accepts.

// differenceTexts explains each workflow.StepInfo.Warning of a skip.
var differenceTexts = map[string]string{
	"passed over":    "the code has not reached this step; if it was renamed, its work is done again",
	"changed":        "the code passes another recipient or argument, and gets the stored result",
	"not registered": "the code lacks this compensation, so it will never run",
	"not replayed":   "this compensation has ended and has changed since, so later ones may read variables that it leaves unset",
	"field ignored":  "the code goes on without the data in this field",

	"cancellation deferred":  "the code has not reached this step; the run is cancelled, but WILL execute the new steps to get back to its compensations, so a renamed step does its work again",
	"may stay uncompensated": "the code has not reached this call or child; the cancelled run ends at its first new step, and this effect then stays uncompensated",
	"may stay unfinished":    "the code has not reached this step of a WithoutCancel; the cancelled run executes the new steps before it, and leaves that body unfinished if a new wait or child precedes it",
}

func describeDifference(s workflow.StepInfo) string {
	return printable.Quote(s.Name) + ": " + differenceTexts[s.Warning]
}

func printAccepted(line func(string, ...any), r runAnswer) {
	line("Differences to accept: %d", r.Total)
	for _, s := range r.Accepted {
		line("  %s", describeDifference(s))
	}
	if more := r.Total - len(r.Accepted); more > 0 {
		line("  and %d more", more)
	}
}

// maxDifferences is the most lines in the preview of a bulk skip.
const maxDifferences = 50

// previewSkips prints the differences of the selected runs, and how many runs have each. It returns the
// runs that can be skipped, as they were previewed.
func (c *runChange) previewSkips(ctx context.Context, a *app, token string, selected *selection) (*selection, error) {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	preview := *c
	preview.dryRun = true
	skippable, runs := &selection{revisions: map[string]string{}, more: selected.more}, map[string]int{}
	var stopped error
	unlisted, refused := 0, 0
	for o := range preview.start(ctx, a, token, selected) {
		switch {
		case affectsAll(o.err):
			stopped = o.err
			stop()
		case o.err != nil:
			refused++
			if refused <= maxPrintedErrors {
				a.note("%s is left out: %v", printable.Quote(o.id), o.err)
			}
		default:
			skippable.add(o.id, o.answer.Revision)
		}
		for _, s := range o.answer.Accepted {
			if text := describeDifference(s); runs[text] > 0 || len(runs) < maxDifferences {
				runs[text]++
			} else {
				unlisted++
			}
		}
	}
	for _, text := range slices.Sorted(maps.Keys(runs)) {
		a.note("In %d of the runs, %s", runs[text], text)
	}
	if unlisted > 0 {
		a.note("There are %d more differences; list them with --dry-run.", unlisted)
	}
	if stopped == nil && ctx.Err() != nil {
		stopped = fmt.Errorf("the preview was interrupted: %w", ctx.Err())
	}
	return skippable, stopped
}
