package workapi

import (
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/troupe-go/troupe/internal/basics/sorting"
	"github.com/troupe-go/troupe/internal/operations/adminjson"
	"github.com/troupe-go/troupe/internal/workflows/runlog"
	"github.com/troupe-go/troupe/manage/internal/display"
	"github.com/troupe-go/troupe/wire"
	"github.com/troupe-go/troupe/workflow"
)

const maxError = 8000 // characters; enough for the stack of a blocked branch

// maxSignals is how many of a run's queued signals are shown.
const maxSignals = 20

// A runView selects what a request sees of a run.
type runView struct {
	payloads bool
	troubled bool // only such steps
	after    int64
	limit    int
	undoneBy map[string]string // nil unless the undos are grouped; see [runlog.History.UndoneBy]
}

func shortError(text string) string { return fmt.Sprintf("%.*s", maxError, text) }

// untroubled reports whether a step has ended without any failure.
func untroubled(s workflow.StepDetail) bool {
	return s.Error == "" && s.Failures == 0 && !s.Ended.IsZero()
}

// excerpt shows a payload, or returns nil if the client may not see payloads.
func (v runView) excerpt(p workflow.Payload, limit int) *adminjson.Excerpt {
	if !v.payloads {
		return nil
	}
	return display.EncodedExcerpt(p.Data, p.Codec, limit)
}

// of returns the JSON form of a run. executing has the steps that members are executing now.
func (v runView) of(d workflow.Detail, executing []workflow.StepInfo, now time.Time) adminjson.Run {
	doc := adminjson.Run{
		At: now, Status: d.Status, Version: d.Version, Started: d.Started, Ended: d.Ended, Stalled: d.Since, Cancelling: d.Cancelling,
		Error: shortError(d.Error), Payloads: v.payloads, Input: v.excerpt(d.Input, display.LongExcerpt), Result: v.excerpt(d.Result, display.LongExcerpt),
		Queued: len(d.Signals), Steps: []adminjson.RunStep{},
		Failing: d.Failing, Held: d.Held, Deadline: d.Deadline, Continued: d.Continued, Divergence: d.Divergence, Owed: d.Owed, Skipped: d.Skipped,
		Progress: v.excerpt(workflow.Payload{Data: d.Progress, Codec: wire.JSON.Name()}, display.LongExcerpt),
	}
	for _, s := range d.Signals[:min(len(d.Signals), maxSignals)] {
		doc.Signals = append(doc.Signals, adminjson.RunSignal{Name: s.Name, Sent: s.Sent, Value: v.excerpt(s.Value, display.ShortExcerpt)})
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
		step := adminjson.RunStep{StepInfo: s.StepInfo, Retried: s.Retried, Result: v.excerpt(s.Result, display.ShortExcerpt)}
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
