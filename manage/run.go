package manage

import (
	"fmt"
	"math"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/internal/basics/printable"
	"github.com/troupe-go/troupe/internal/basics/sorting"
	"github.com/troupe-go/troupe/internal/operations/adminjson"
	"github.com/troupe-go/troupe/internal/workflows/listing"
	"github.com/troupe-go/troupe/internal/workflows/runlog"
	"github.com/troupe-go/troupe/wire"
	"github.com/troupe-go/troupe/workflow"
)

const maxError = 8000 // characters; enough for the stack of a blocked branch

// A runView selects what a request sees of a run.
type runView struct {
	payloads bool
	troubled bool // only such steps
	after    int64
	limit    int
	undoneBy map[string]string // nil unless the undos are grouped; see [runlog.History.UndoneBy]
}

func shortError(text string) string { return fmt.Sprintf("%.*s", maxError, text) }

// oneLine is printable.Text for a run's error, which may hold a stack.
func oneLine(text string) string { return printable.Line(shortError(text)) }

func untroubled(s workflow.StepDetail) bool {
	return s.Error == "" && s.Failures == 0 && !s.Ended.IsZero()
}

func (v runView) excerpt(p workflow.Payload, limit int) *adminjson.Excerpt {
	if !v.payloads {
		return nil
	}
	return encodedExcerpt(p.Data, p.Codec, limit)
}

func (v runView) of(d workflow.Detail, executing []workflow.StepInfo, now time.Time) adminjson.Run {
	doc := adminjson.Run{
		At: now, Status: d.Status, Version: d.Version, Started: d.Started, Ended: d.Ended, Stalled: d.Since, Cancelling: d.Cancelling,
		Error: shortError(d.Error), Payloads: v.payloads, Input: v.excerpt(d.Input, longExcerpt), Result: v.excerpt(d.Result, longExcerpt),
		Queued: len(d.Signals), Steps: []adminjson.RunStep{},
		Failing: d.Failing, Held: d.Held, Deadline: d.Deadline, Continued: d.Continued, Divergence: d.Divergence, Owed: d.Owed, Skipped: d.Skipped,
		Progress: v.excerpt(workflow.Payload{Data: d.Progress, Codec: wire.JSON.Name()}, longExcerpt),
	}
	for _, s := range d.Signals[:min(len(d.Signals), storedItems)] {
		doc.Signals = append(doc.Signals, adminjson.RunSignal{Name: s.Name, Sent: s.Sent, Value: v.excerpt(s.Value, shortExcerpt)})
	}
	steps, running := withExecuting(d.Steps, executing)
	if v.undoneBy != nil {
		steps = groupUndos(steps, v.undoneBy)
	}
	troubled := slices.DeleteFunc(slices.Clone(steps), untroubled)
	if doc.Total, doc.Troubled = len(steps), len(troubled); v.troubled {
		steps = troubled
	}
	if steps = steps[min(v.after, int64(len(steps))):]; len(steps) > v.limit {
		steps, doc.Next = steps[:v.limit], v.after+int64(v.limit)
	}
	for _, s := range steps {
		step := adminjson.RunStep{StepInfo: s.StepInfo, Retried: s.Retried, Result: v.excerpt(s.Result, shortExcerpt)}
		if s.TargetID != "" {
			step.TargetType, _, _ = strings.Cut(s.Target, "/")
			step.TargetID = url.QueryEscape(s.TargetID)
		}
		if step.Error = shortError(s.Error); s.Ended.IsZero() {
			step.Executing = running[s.Name]
		}
		doc.Steps = append(doc.Steps, step)
	}
	return doc
}

// groupUndos moves the steps of each undo directly behind the step that they undo. It leaves out the
// end of each undo, which the field Undo of that step already shows. The steps were read later than
// undoneBy, so a step that is missing in either of them stays where it is.
func groupUndos(steps []workflow.StepDetail, undoneBy map[string]string) []workflow.StepDetail {
	places := make(map[string]int, len(steps))
	for i, s := range steps {
		places[s.Name] = 2 * i
	}
	for name, undone := range undoneBy {
		if place, listed := places[undone]; listed {
			places[name] = place + 1
		}
	}
	grouped := slices.DeleteFunc(slices.Clone(steps), func(s workflow.StepDetail) bool {
		return s.Kind == workflow.KindCompensation && strings.HasPrefix(s.Name, runlog.UndoName(""))
	})
	sorting.Stable(grouped, func(a, b workflow.StepDetail) int { return places[a.Name] - places[b.Name] })
	return grouped
}

// undosAmong returns the entries of undoneBy for one page of steps.
func (v runView) undosAmong(page []adminjson.RunStep) map[string]string {
	undoes := map[string]string{}
	for _, s := range page {
		if undone, found := v.undoneBy[s.Name]; found {
			undoes[s.Name] = undone
		}
	}
	return undoes
}

// withExecuting adds the steps that are in their first attempt, and so are not stored. It also returns
// when each running attempt began.
func withExecuting(stored []workflow.StepDetail, executing []workflow.StepInfo) (all []workflow.StepDetail, began map[string]time.Time) {
	known := make(map[string]bool, len(stored))
	for _, s := range stored {
		known[s.Name] = true
	}
	all, began = slices.Clip(stored), map[string]time.Time{}
	for _, s := range executing {
		if began[s.Name] = s.Began; !known[s.Name] {
			all, known[s.Name] = append(all, workflow.StepDetail{StepInfo: s}), true
		}
	}
	sorting.Stable(all, func(a, b workflow.StepDetail) int { return a.Began.Compare(b.Began) })
	return all, began
}

// runWaits returns what a run waits for, according to the store and to the nodes that execute it.
func runWaits(name string, d workflow.Detail, executing []workflow.StepInfo) (waits []troupe.Wait) {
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
