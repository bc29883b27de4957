//go:build (full || acceptance) && unix

package workflow_test

import (
	"context"
	"fmt"
	"syscall"
	"testing"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/workflow"
)

func cpuTime() time.Duration {
	var u syscall.Rusage
	check(syscall.Getrusage(syscall.RUSAGE_SELF, &u))
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// BenchmarkWaitingBranches compares the CPU time of 2,000 limited steps in as many branches with that in ten.
func BenchmarkWaitingBranches(b *testing.B) {
	const steps = 2000
	for name, c := range map[string]struct {
		option entity.LimitOption
		runs   int  // each with its own key; several take turns, and so are parked between their steps
		raced  bool // against a sleep
	}{
		"total": {entity.Total(2), 1, false}, "rate": {entity.Rate(2000, time.Second), 1, false},
		"three runs": {entity.Total(1), 3, false}, "deadlines": {entity.Total(2), 1, true},
	} {
		b.Run(name, func(b *testing.B) {
			sandbox, limit := entity.NewStrictSandbox(), entity.NewLimit("api", c.option)
			defer sandbox.Close()
			check(limit.In(sandbox))
			runs := ok(workflow.New("test", func(w workflow.Ctx, branches int) (int, error) {
				step := func(w workflow.Ctx) (int, error) {
					return 0, writing(w, "step", func(context.Context) error { return nil }, limit.For(w.ID()))
				}
				return 0, forEach(w, steps, branches, func(w workflow.Ctx, _ int) (err error) {
					if c.raced {
						workflow.Race(w, "race", workflow.Go(w, step), sleepIn(w, "deadline", time.Hour))
					} else {
						_, err = step(w)
					}
					return err
				})
			}).In(sandbox))
			cpu := map[int]time.Duration{}
			for round := 0; b.Loop(); round++ {
				for _, branches := range []int{10, steps} {
					before := cpuTime()
					for i := range c.runs {
						check(runs.Start(b.Context(), fmt.Sprint(round, branches, i), branches))
					}
					for i := range c.runs {
						ok(runs.Result(b.Context(), fmt.Sprint(round, branches, i)))
					}
					cpu[branches] += cpuTime() - before
				}
			}
			ratio := float64(cpu[steps]) / float64(cpu[10])
			b.ReportMetric(float64(cpu[10].Microseconds())/float64(b.N*steps*c.runs), "cpu-µs/step-of-10")
			b.ReportMetric(float64(cpu[steps].Microseconds())/float64(b.N*steps*c.runs), "cpu-µs/step-of-2000")
			b.ReportMetric(ratio, "ratio")
			if ratio > 3 {
				b.Errorf("a step among %d waiting branches costs %.1f times as much as among 10, want at most 3", steps, ratio)
			}
		})
	}
}
