//go:build full || acceptance

package workflow_test

import (
	"fmt"
	"testing"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/workflow"
)

// BenchmarkSignals has one run take signals one at a time. The time for each must not grow with their number.
func BenchmarkSignals(b *testing.B) {
	for _, count := range []int{250, 1000, 4000} {
		b.Run(fmt.Sprint(count), func(b *testing.B) {
			sandbox := entity.NewStrictSandbox()
			defer sandbox.Close()
			runs := ok(declare(func(w workflow.Ctx) (string, error) {
				for i := range count {
					ok(ping.Wait(w, fmt.Sprint(i), entity.Forever))
				}
				return "", nil
			}).In(sandbox))
			for run := 0; b.Loop(); run++ {
				id := fmt.Sprint(run)
				check(runs.Start(b.Context(), id, none))
				for range count {
					for u, err := range runs.Watch(b.Context(), id, 0) {
						if ok(u, err).Value.Status == workflow.Waiting {
							break
						}
					}
					check(ping.Send(b.Context(), runs, id, 0))
				}
				ok(runs.Result(b.Context(), id))
			}
			b.ReportMetric(float64(b.Elapsed().Microseconds())/float64(b.N*count), "µs/signal")
		})
	}
}
