package main

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/troupe-go/troupe/internal/testing/inventory"
	"github.com/troupe-go/troupe/internal/testing/tier"
)

var errHung = errors.New("it has not ended within an hour")

// run runs all jobs, also after a failure. Its error repeats the end of each failed job's output.
func (l list) run(ctx context.Context, out io.Writer, runJob func(context.Context, job, int, io.Writer) error) error {
	sequence := func(jobs []job, niceness int) (failures error) {
		for _, j := range jobs {
			var log bytes.Buffer
			began := time.Now()
			fmt.Fprintf(out, "=== %s has started\n", j.name)
			limited, cancel := context.WithTimeoutCause(ctx, time.Hour, errHung)
			err := runJob(limited, j, niceness, &log)
			cancel()
			fmt.Fprintf(out, "\n=== %s\n%s--- %s: %.0f s, passed: %t\n", j.name, &log, j.name, time.Since(began).Seconds(), err == nil)
			if err != nil {
				failures = errors.Join(failures, fmt.Errorf("\n%s*** failed: .ci/run %s: %w", log.Bytes()[max(0, log.Len()-4000):], j.name, err))
			}
			if ctx.Err() != nil {
				return errors.Join(failures, ctx.Err())
			}
		}
		return failures
	}
	var both sync.WaitGroup
	var foreground, background error
	both.Go(func() { foreground = sequence(l.foreground, 0) })
	both.Go(func() { background = sequence(l.background, l.niceness) })
	both.Wait()
	return errors.Join(foreground, background)
}

// A runner executes jobs. It remembers the results of the plain tests, so that no later job repeats them.
type runner struct{ plain *results }

func (r *runner) run(ctx context.Context, j job, niceness int, out io.Writer) error {
	wanted, err := r.wanted(j)
	if err != nil {
		return err
	}
	if len(wanted) > 0 {
		j = j.only(wanted)
	}
	got := newResults(out)
	cmd := exec.CommandContext(ctx, "nice", "-n", fmt.Sprint(niceness), "bash", "-euo", "pipefail", "-c", j.command())
	cmd.Stdout, cmd.Stderr, cmd.WaitDelay = got, got, 10*time.Second
	cmd.Env = slices.DeleteFunc(append(os.Environ(), "CI=true", "EXCEPT="+j.except), func(v string) bool { return strings.HasPrefix(v, tier.Variable+"=") })
	if j.groups != "" { // programs of the previous release refuse the variable, even if it is empty
		cmd.Env = append(cmd.Env, tier.Variable+"="+j.groups)
	}
	if j.name == plainTests {
		r.plain = got
	} else {
		cmd.Env = append(cmd.Env, "GOFLAGS="+os.Getenv("GOFLAGS")+" -tags=full")
	}
	err = runInGroup(cmd)
	got.flush()
	if err != nil {
		return cmp.Or(context.Cause(ctx), err)
	}
	fmt.Fprintf(out, "%.0f s of CPU\n", (cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()).Seconds())
	return got.check(j, wanted)
}

// wanted returns the tests to which a job is narrowed, or none if it runs its whole selection.
func (r *runner) wanted(j job) (wanted []testID, _ error) {
	if j.name == otherTests && r.plain != nil {
		wanted = r.plain.skippedFor(j)
	} else if j.name != longTests {
		return nil, nil
	}
	tests, err := inventory.Read(os.DirFS("."))
	for _, t := range tests {
		selected := j.name == otherTests && t.Full || j.name == longTests && slices.Contains(t.Needs, j.groups)
		if selected && t.Tag == "" && !t.OtherModule {
			wanted = append(wanted, testID{path.Join("github.com/troupe-go/troupe", t.Package), t.Name})
		}
	}
	return wanted, err
}
