package main

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"time"
)

const (
	// budget is the sum of the costs of the rotated steps in one run.
	budget = 6 * time.Minute
	// limit ends the rotated steps on a slow machine. CI has 30 minutes.
	limit = 29 * time.Minute
	// allowance is the multiple of its cost that must be left for a rotated step to start. A machine
	// that is slower by this factor uses up the limit with the required steps, and starts none.
	allowance = 2
)

// checkCommit is CI. It stops at the first failure.
func checkCommit(ctx context.Context, out io.Writer, steps []step, began time.Time) error {
	main := &lane{out: out}
	backgroundCPU, err := runRequired(ctx, main, steps)
	if err != nil {
		return err
	}
	chosen, left, err := plan(ctx, steps)
	if err != nil {
		return err
	}
	late, err := runUntil(ctx, main.run, chosen, began.Add(limit))
	if err != nil {
		return err
	}
	printCandidates(out, "Chosen, but left out because too little time was left", late)
	printLeftOut(out, steps, left)
	fmt.Fprintf(out, "\nCI passed in %.0f s, with %.0f s of CPU\n", time.Since(began).Seconds(), (main.cpu + backgroundCPU).Seconds())
	return nil
}

// runRequired runs the background steps on the CPU that the others leave idle, and returns their CPU time.
func runRequired(ctx context.Context, main *lane, steps []step) (time.Duration, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, 3*limit, errHung)
	defer cancel()
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	var log bytes.Buffer
	side, done := &lane{out: &log, niceness: 19}, make(chan struct{})
	go func() {
		defer close(done)
		if err := side.runAll(ctx, scheduled(steps, background)); err != nil {
			fail(err)
		}
	}()
	err := main.runAll(ctx, scheduled(steps, always))
	failedFirst := err != nil && ctx.Err() == nil
	if failedFirst {
		fail(err)
	}
	<-done
	if !failedFirst { // the failure comes last in the output
		fmt.Fprint(main.out, &log)
	}
	return side.cpu, context.Cause(ctx)
}

// runUntil runs the steps for which there is time before the deadline, and returns the others. A step
// that has started must pass, so one that the deadline stops has failed.
func runUntil(ctx context.Context, run func(context.Context, step) error, chosen []candidate, deadline time.Time) (late []candidate, _ error) {
	ctx, cancel := context.WithDeadlineCause(ctx, deadline, errHung)
	defer cancel()
	for _, c := range chosen {
		if time.Until(deadline) < allowance*c.cost {
			late = append(late, c)
			continue
		}
		if err := run(ctx, c.step); err != nil {
			return nil, err
		}
	}
	return late, nil
}

// plan chooses the rotated steps for the working tree.
func plan(ctx context.Context, steps []step) (chosen, left []candidate, _ error) {
	g, err := loadGraph(ctx)
	if err != nil {
		return nil, nil, err
	}
	commit, files, err := recentFiles(ctx)
	chosen, left = choose(scheduled(steps, rotated), g.impacts(files), commit, budget)
	return chosen, left, err
}

func printPlan(ctx context.Context, out io.Writer, steps []step) error {
	chosen, left, err := plan(ctx, steps)
	if err != nil {
		return err
	}
	fmt.Fprintln(out, "Steps, with their usual wall time on two cores.")
	printSteps(out, "In every CI run", scheduled(steps, always))
	printSteps(out, "Beside those, on the CPU that they leave idle", scheduled(steps, background))
	printCandidates(out, "Chosen for this commit, by impact and then by its hash", chosen)
	printLeftOut(out, steps, left)
	return nil
}

func printLeftOut(out io.Writer, steps []step, left []candidate) {
	printCandidates(out, "Left out for this commit; `.ci/run NAME` runs one, and `make release-check` all", left)
	printSteps(out, "Only in `make release-check`", scheduled(steps, release))
}

func printSteps(out io.Writer, title string, steps []step) {
	fmt.Fprintf(out, "\n%s:\n", title)
	for _, s := range steps {
		fmt.Fprintf(out, "  %-26s %5.0f s  %.80s\n", s.name, s.cost.Seconds(), cmp.Or(s.script, s.packages))
	}
}

func printCandidates(out io.Writer, title string, candidates []candidate) {
	if len(candidates) > 0 {
		fmt.Fprintf(out, "\n%s:\n", title)
	}
	for _, c := range candidates {
		fmt.Fprintf(out, "  %-26s %5.0f s  %s\n", c.name, c.cost.Seconds(), c.impact)
	}
}
