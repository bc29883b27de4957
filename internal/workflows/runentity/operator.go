package runentity

import (
	"context"
	"maps"
	"strings"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/basics/sorting"
	"github.com/troupe-go/troupe/internal/operations/console"
	"github.com/troupe-go/troupe/internal/workflows/runlog"
)

// This file has what only the management API asks of a run's entity.

// ErrNoRetry refuses to bring a retry forward.
const ErrNoRetry = entity.Error("workflow: no step of the run is waiting for a retry")

// ErrChanged refuses a change that was meant for an earlier state of the run.
const ErrChanged = entity.Error("workflow: the run has changed since it was shown, so nothing was done")

// A Conditional is a call of another method, for a run whose revision begins with Revision.
type Conditional struct {
	Revision, Method string
	Arg              []byte
}

func onConditional(c command, r Conditional) (entity.None, error) {
	apply := c.host.Type.encoded[r.Method]
	switch {
	case apply == nil:
		return none, entity.ErrUnknownMethod
	case c.h.Status == "" || !strings.HasPrefix(c.h.Revision(), r.Revision):
		return none, ErrChanged
	}
	return none, apply(c, r.Arg)
}

// onRetryNow ends the backoff of the failing steps and items. It stores a step's last attempt again
// with an earlier due time, which every release can read. The step keeps its key and its count of attempts.
func onRetryNow(c command, _ entity.None) (entity.None, error) {
	if err := c.checkOpen(); err != nil {
		return none, err
	}
	if !c.h.IsFailing() {
		return none, ErrNoRetry
	}
	for _, s := range c.h.SortedSteps() {
		if !s.Done() && s.Failures() > 0 && s.Due() > c.at {
			last := *s.Attempts[len(s.Attempts)-1]
			last.Due = c.at
			c.store(runlog.Encode(&last))
		}
	}
	for _, name := range sorting.Keys(c.h.Sweeps) {
		s := c.h.Sweeps[name]
		if s.Failing > 0 && c.h.Open[s.Page] != nil {
			items, _ := runlog.ItemRequest{Sweep: name, Action: runlog.RetryItem}.Selection(c.h) // the sweep exists
			maps.DeleteFunc(items, func(number int, _ runlog.ItemAction) bool { return s.Items[number].GaveUp })
			c.emit(runlog.SweepChange{Requests: items}.Event(name))
		}
	}
	c.wake()
	return none, nil
}

// StoredSchedule returns a workflow's next occurrence. Its Rule is empty if there is no schedule.
func StoredSchedule(ctx context.Context, host *Host) (console.Schedule, error) {
	o, err := host.occurrenceOf(host.Inbox.Service().Reminder(ctx, host.Type.TypeName, scheduleID, scheduleReminder))
	return console.Schedule{Workflow: host.Type.Name, Rule: o.Rule, Due: runlog.TimeOf(o.Due)}, err
}
