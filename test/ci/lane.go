package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/troupe-go/troupe/internal/testing/tier"
)

// A lane runs steps one after another.
type lane struct {
	out      io.Writer
	niceness int
	plain    *results // of the step "tests", once it has run
	cpu      time.Duration
}

// runAll stops at the first failure.
func (l *lane) runAll(ctx context.Context, steps []step) error {
	for _, s := range steps {
		if err := l.run(ctx, s); err != nil {
			return err
		}
	}
	return nil
}

func (l *lane) run(ctx context.Context, s step) error {
	var wanted []testID
	title := s.command()
	if s.resumes {
		if l.plain == nil {
			return fmt.Errorf("step %s must follow the step %s", s.name, plainTests)
		}
		tagged, err := fullTests(ctx)
		if err != nil {
			return err
		}
		s, wanted = l.plain.resume(s, tagged...)
		title = fmt.Sprint(len(wanted), " tests that were left out")
	}
	if s.groups != "" {
		title += ", with " + tier.Variable + "=" + s.groups
	}
	fmt.Fprintf(l.out, "\n=== %s: %s\n", s.name, title)
	began, r := time.Now(), newResults(l.out)
	cpu, err := l.execute(ctx, s, r)
	r.flush()
	l.cpu += cpu
	fmt.Fprintf(l.out, "--- %s: %.0f s, with %.0f s of CPU\n", s.name, time.Since(began).Seconds(), cpu.Seconds())
	if s.name == plainTests {
		l.plain = r
	}
	if err == nil {
		err = r.check(wanted)
	}
	if err != nil {
		return fmt.Errorf("step %s: %w", s.name, err)
	}
	return nil
}

var errHung = errors.New("it has not ended in time")

// execute runs the step's command, and leaves none of its processes behind.
func (l *lane) execute(ctx context.Context, s step, r *results) (cpu time.Duration, err error) {
	if l.niceness == 0 { // a background step may wait for the CPU as long as the others use it
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeoutCause(ctx, s.timeout(), errHung)
		defer cancel()
	}
	cmd := exec.CommandContext(ctx, "nice", "-n", strconv.Itoa(l.niceness), "bash", "-euo", "pipefail", "-c", s.command())
	cmd.Env = slices.DeleteFunc(append(os.Environ(), "CI=true"), func(v string) bool { return strings.HasPrefix(v, tier.Variable+"=") })
	if s.groups != "" { // programs of the previous release refuse the variable, even if it is empty
		cmd.Env = append(cmd.Env, tier.Variable+"="+s.groups)
	}
	if s.name != plainTests {
		cmd.Env = append(cmd.Env, "GOFLAGS="+os.Getenv("GOFLAGS")+" -tags=full")
	}
	cmd.Stdout, cmd.Stderr, cmd.WaitDelay = r, r, 10*time.Second
	err = runInGroup(cmd)
	if cmd.ProcessState != nil {
		cpu = cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()
	}
	if err != nil && ctx.Err() != nil && !r.failed { // a deadline must not hide a test that has failed
		err = context.Cause(ctx)
	}
	return cpu, err
}
