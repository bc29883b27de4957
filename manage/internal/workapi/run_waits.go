package workapi

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/internal/basics/printable"
	"github.com/troupe-go/troupe/internal/basics/sorting"
	"github.com/troupe-go/troupe/internal/workflows/listing"
	"github.com/troupe-go/troupe/workflow"
)

// maxWaits is how many unfinished steps of a run are listed.
const maxWaits = 10

// RunWaits returns what a run waits for, according to the store and to the nodes that execute it.
func RunWaits(name string, d workflow.Detail, executing []workflow.StepInfo) (waits []troupe.Wait) {
	if d.Status == workflow.Stalled {
		act := "deploy a fix, and then run: troupe workflows retry " + name + " ID"
		if d.Divergence != "" && strings.Contains(d.Error, d.Divergence) {
			act += "; or accept the difference with: troupe workflows skip " + name + " ID"
		}
		return append(waits, troupe.Wait{What: listing.WaitStalled, Since: d.Since, Why: oneLine(d.Error), Act: act})
	} else if d.Status.Finished() {
		return waits
	} else if d.Held {
		return append(waits, troupe.Wait{
			What: listing.WaitWorkflow, Why: "the run is not executed: " + oneLine(d.Error),
			Act: fmt.Sprintf("deploy the workflow with version %d or later, or run: troupe workflows terminate %s ID", d.Version, name),
		})
	}
	steps, running := withExecuting(d.Steps, executing)
	steps = slices.DeleteFunc(steps, func(s workflow.StepDetail) bool { return !s.Ended.IsZero() })
	sorting.Stable(steps, func(a, b workflow.StepDetail) int { return urgency(b.StepInfo) - urgency(a.StepInfo) })
	for _, s := range steps[:min(len(steps), maxWaits)] {
		waits = append(waits, stepWait(name, s.StepInfo, running[s.Name]))
	}
	if d.Cancelling {
		waits = append(waits, troupe.Wait{What: listing.WaitPending, Why: "the run is cancelled, and ends once its steps and compensations have"})
	}
	if len(steps) > maxWaits {
		waits = append(waits, troupe.Wait{What: listing.WaitPending, Why: fmt.Sprintf("the run waits for %d more steps", len(steps)-maxWaits)})
	} else if len(steps) == 0 {
		waits = append(waits, troupe.Wait{What: listing.WaitPending, Why: "the run is between steps, or waits for a slot on its node or for the permit of a limit"})
	}
	return waits
}

// urgency ranks unfinished steps, so that those that need an operator are listed first.
func urgency(s workflow.StepInfo) int {
	if s.Unhosted {
		return math.MaxInt32
	}
	return s.Failures
}

// stepWait describes an unfinished step. running is zero unless an attempt is.
func stepWait(name string, s workflow.StepInfo, running time.Time) troupe.Wait {
	w := troupe.Wait{What: listing.WaitPending, Since: s.Began, Why: "the run waits for " + s.String()}
	switch {
	case s.Unhosted:
		w.What, w.Act = listing.WaitWorkflow, "deploy that workflow or method, or run: troupe workflows cancel "+name+" ID"
	case s.Failures == 0 && s.Error != "": // a page of a sweep
		w.What, w.Act = listing.WaitWorkflow, "list them with: troupe workflows items "+name+" ID"
	case s.Failures > 0:
		w.What, w.Act = listing.WaitWorkflow, "remove the cause of the error; the step is retried"
		w.Why = fmt.Sprintf("the run waits for attempt %d of step %s, which has failed with: %s", s.Failures+1, printable.Quote(s.Name), printable.Text(s.Error))
	case !running.IsZero():
		w.What = observe.WaitRunning
	default:
		w.Until = s.Due
	}
	return w
}

// oneLine is printable.Text for a run's error, which may hold a stack.
func oneLine(text string) string { return printable.Line(shortError(text)) }
