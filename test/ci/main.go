// Command ci runs the project's checks, which steps.go lists. Start it through .ci/run.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path"
	"slices"
	"syscall"
	"time"
)

func main() {
	list := flag.Bool("list", false, "print the steps, and which of them CI chooses for this commit")
	forRelease := flag.Bool("release", false, "run all that CI may leave out, except what has passed on the same code")
	keep := flag.Bool("keep", false, "with -release, also keep the passes on other code")
	spent := flag.Duration("spent", 0, "how much of CI's time has passed before this program")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	var err error
	switch {
	case *list:
		err = printPlan(ctx, os.Stdout, steps)
	case *forRelease:
		err = checkRelease(ctx, os.Stdout, steps, flag.Args(), *keep)
	case flag.NArg() > 0:
		err = runNamed(ctx, flag.Args())
	default:
		err = checkCommit(ctx, os.Stdout, steps, time.Now().Add(-*spent))
	}
	stop()
	if err != nil {
		fmt.Fprintf(os.Stderr, "\n*** failed: %v\n", err)
		os.Exit(1)
	}
}

// matching returns the steps that match patterns such as "race-*", in the order of the patterns.
// Without a pattern it returns all.
func matching(steps []step, patterns []string) ([]step, error) {
	if len(patterns) == 0 {
		return steps, nil
	}
	var named []step
	for _, pattern := range patterns {
		found := slices.DeleteFunc(slices.Clone(steps), func(s step) bool {
			ok, _ := path.Match(pattern, s.name) // a malformed pattern matches nothing
			return !ok
		})
		if len(found) == 0 {
			return nil, fmt.Errorf("no step is named %q: .ci/run -list prints them", pattern)
		}
		named = append(named, found...)
	}
	return named, nil
}

// runNamed runs the steps that match the patterns, also after a failure.
func runNamed(ctx context.Context, patterns []string) error {
	named, err := matching(steps, patterns)
	if err != nil {
		return err
	}
	var failures []error
	l := &lane{out: os.Stdout}
	for _, s := range named {
		failures = append(failures, l.run(ctx, s))
		if ctx.Err() != nil {
			break
		}
	}
	return errors.Join(failures...)
}
