package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"runtime"
	"strings"
	"syscall"
	"time"

	"github.com/troupe-go/troupe/internal/testing/replay"
)

const (
	maxFailures = 5   // the remaining seeds are left out after so many
	tailLines   = 100 // of the log of a failure among several seeds
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx, os.Args[1:], os.Stdout)
	stop()
	if err != nil && !errors.Is(err, flag.ErrHelp) {
		fmt.Fprintln(os.Stderr, "replay:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, args []string, out io.Writer) error {
	o, err := parse(args)
	if err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "replay")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	p, err := replay.Build(ctx, dir, o.pkg, nil)
	if err != nil {
		return err
	}
	if p.Inexact != nil {
		fmt.Fprintf(out, "The edits of the runtime do not fit %s, so a seed will not repeat its run exactly: %v\n", runtime.Version(), p.Inexact)
	}
	return runSeeds(ctx, p, o, out)
}

func runSeeds(ctx context.Context, p *replay.Program, o options, out io.Writer) error {
	var failed []uint64
	end := time.Now().Add(o.duration)
	for seed := o.first; len(failed) < maxFailures && (seed-o.first < o.seeds || time.Now().Before(end)); seed++ {
		results := make([]replay.Result, max(o.times, 1))
		for i := range results {
			var err error
			results[i], err = p.Run(ctx, replay.Run{Seed: seed, Args: o.args, Timeout: o.within})
			if err != nil {
				return fmt.Errorf("seed %d: %w", seed, err)
			}
		}
		text, passed := report(o, seed, results)
		fmt.Fprint(out, text)
		if !passed {
			failed = append(failed, seed)
		}
	}
	if len(failed) > 0 {
		return fmt.Errorf("these seeds have failed: %v", failed)
	}
	return nil
}

// report returns what to print for the runs of one seed.
func report(o options, seed uint64, results []replay.Result) (text string, passed bool) {
	r, problem := firstProblem(results)
	if o.single() {
		text = r.Log
	} else if problem != "" {
		lines := strings.SplitAfter(r.Log, "\n")
		text = strings.Join(lines[max(0, len(lines)-tailLines):], "")
	}
	if problem == "" {
		return fmt.Sprintf("%sseed %d: passed, trace %s\n", text, seed, r.Trace), true
	}
	return fmt.Sprintf("%sseed %d: %s, trace %s\nagain: %s\n", text, seed, problem, r.Trace, o.again(seed)), false
}

// firstProblem returns the first run that has a problem, or else the first run.
func firstProblem(results []replay.Result) (_ replay.Result, problem string) {
	for _, r := range results {
		switch {
		case r.TimedOut:
			return r, "timed out (-within allows more time)"
		case r.Trace != results[0].Trace:
			return r, "differs from its first run, " + results[0].Trace
		case strings.Contains(r.Log, "testing: warning: no tests to run"):
			return r, "ran no test"
		case !r.Passed:
			return r, "failed"
		case len(results) > 1 && r.Trace == "":
			return r, "has no trace to compare"
		}
	}
	return results[0], ""
}
