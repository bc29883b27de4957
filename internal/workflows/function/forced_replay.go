package function

import (
	"slices"

	"github.com/troupe-go/troupe/internal/workflows/scheduler"
)

// This file replays a function after each step, for tests. Code that depends on anything but the
// results of its steps then goes wrong in every test, and not only after a crash.

// alwaysReplayed is the number of steps and branches up to which every result causes a replay. A larger
// run is replayed each time that it has grown by a tenth, so that its test does not take quadratic time.
const alwaysReplayed = 200

// ReplayIfDue returns the function that goes on with a run. If a step has a result that f has not seen, it
// ends f and returns a new one, which takes over the unstored events and the running attempts.
func ReplayIfDue(f *Function) *Function {
	h := f.History
	ended, size := len(h.Steps)-len(h.Open), len(h.Steps)+f.Live
	// No code of the application runs between the pages of a sweep.
	resumes := func(b *scheduler.Branch) bool { return f.hasResult(b) && b.Waiting.Prepare == nil }
	due := slices.ContainsFunc(f.Active, resumes) && (size <= alwaysReplayed || ended >= f.replayedAt+size/10)
	if !due || f.Over() || f.Misuse.Load() != nil || passesUnstoredSteps(f) {
		return f
	}
	next := New(f.Def, f.Node, f.ID, h, f.unsure && !h.Executions.WriteAhead, f.simulation, f.audit)
	next.initial, next.passed, next.replayedAt = f.initial, max(next.passed, h.Start.Order), ended
	next.unstored, next.urgent, next.assumed = f.unstored, f.urgent, f.assumed
	next.inherited = map[string]*scheduler.Op{}
	for _, b := range f.Active {
		if o := b.Waiting; o != nil && o.Interrupt != nil {
			next.inherited[o.Name] = o
		}
	}
	f.End()
	return next
}
