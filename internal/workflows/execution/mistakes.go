package execution

import (
	"log/slog"

	"github.com/troupe-go/troupe/internal/workflows/function"
	"github.com/troupe-go/troupe/internal/workflows/runentity"
	"github.com/troupe-go/troupe/internal/workflows/runlog"
)

// reportMistakes logs what is wrong with the application's function, and adds a divergence to its next commit.
func reportMistakes(host *runentity.Host, f *function.Function) {
	if e := f.Divergence(); e != nil {
		f.Store(e)
	}
	if steps := f.Abandoned(); steps != nil {
		host.LogAbandoned(f.ID, slog.Any("steps", steps))
	}
	end, finished := f.Outcome.(*runlog.Finished)
	if f.Outcome == nil || finished && end.Status != runlog.StatusSucceeded {
		return
	}
	for _, future := range f.FailedFutures {
		if future.Dropped() {
			last := future.Branch.Last
			host.Warnings.Warn("a branch was never awaited, and its work is dropped", "workflow.Go at "+future.Site.String(),
				slog.String("run", host.Caller(f.ID)), slog.String("step", last.Step), slog.Any("error", last.Err()),
				slog.String("advice", "call Get on its future, or pass it to Race or Select"))
		}
	}
}
