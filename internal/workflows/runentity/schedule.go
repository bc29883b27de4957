package runentity

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/pace"
	"github.com/troupe-go/troupe/internal/basics/printable"
	"github.com/troupe-go/troupe/internal/cluster/node/callonly"
	"github.com/troupe-go/troupe/internal/entities/engine"
	"github.com/troupe-go/troupe/internal/entities/entityhook"
	"github.com/troupe-go/troupe/internal/entities/work"
	"github.com/troupe-go/troupe/internal/operations/console"
	"github.com/troupe-go/troupe/internal/workflows/definition"
	"github.com/troupe-go/troupe/internal/workflows/listing"
	"github.com/troupe-go/troupe/internal/workflows/runlog"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

// This file starts the runs of a schedule. One entity of the workflow's type holds a reminder for
// the next due time. A run's ID is its due time, so an occurrence that is handled twice starts one
// run.

// These names are stored.
const (
	scheduleID       = "troupe.schedule" // of the entity with the reminder; it never changes, so it is not listed
	scheduleReminder = "schedule"
	ensureMethod     = "ensure-schedule"
	hasSchedule      = "has-schedule" // a method name that only nodes with the option declare
)

var errReservedID = fmt.Errorf("%w: the ID %s is reserved in a workflow with a schedule", store.ErrBadArgument, scheduleID)

// onEnsureSchedule sets the reminder if it is missing or outdated, and returns its occurrence.
func onEnsureSchedule(c command, proposed definition.Occurrence) (definition.Occurrence, error) {
	stored, err := c.host.occurrenceOf(engine.TxOf(c.ctx).Reminder(scheduleReminder))
	if err != nil {
		return stored, err
	}
	wanted := definition.WantedOccurrence(c.host.Declared().Recurrence, stored, proposed, runlog.TimeOf(c.at))
	if wanted != stored {
		wanted.Previous = cmp.Or(stored.Previous, proposed.Previous)
		setOccurrence(c, wanted, wanted.Due)
	}
	return wanted, nil
}

// ensuresSchedule reports whether a message is the call of keepSchedule. Its loss loses nothing, because each start repeats it.
func ensuresSchedule(message any) bool {
	m, ok := message.(entity.Message)
	return ok && m.Method == ensureMethod
}

// occurrenceOf decodes the result of reading the schedule's reminder. It returns the zero value if there is none.
func (host *Host) occurrenceOf(reminder driver.Message, err error) (definition.Occurrence, error) {
	if err != nil || reminder.Reminder == "" {
		return definition.Occurrence{}, err
	}
	_, arg := console.Find(host.Node.Component, host.Type.TypeName).Message(reminder.Data)
	if o, ok := arg.(*definition.Occurrence); ok {
		return *o, nil
	}
	return definition.Occurrence{}, errors.New("the stored schedule cannot be decoded")
}

func setOccurrence(c command, o definition.Occurrence, at int64) {
	if o.Due != 0 {
		full(c.host.Type.occur).Remind(c.ctx, scheduleReminder, deliver.At(runlog.TimeOf(at)), o)
	}
}

// onOccurrence starts a run and sets the next reminder, in one commit.
func onOccurrence(c command, o definition.Occurrence) (entity.None, error) {
	def, due := c.host.Declared(), runlog.TimeOf(o.Due)
	if def.Recurrence == nil {
		awaitOtherHost(c, o)
		return none, nil
	}
	var unfinished string
	var err error
	if def.NoOverlap {
		unfinished, err = c.host.findUnfinished(o.Previous)
	}
	if err != nil {
		c.host.Warnings.Warn("a scheduled run waits, because the earlier runs cannot be read", "unreadable", slog.Any("error", err))
		setOccurrence(c, o, c.at+definition.CheckScheduleEvery.Microseconds())
		return none, nil
	}
	busy := unfinished != ""
	step := def.Recurrence.Step(o, busy, runlog.TimeOf(c.at))
	setOccurrence(c, step.Next, step.At)
	if step.Missed > 0 {
		c.ctx.AfterCommit(func(context.Context) { c.host.reportMissed(step) })
	}
	if busy {
		c.host.overlapping.Add(unfinished, "the run for "+scheduledID(o.Due)+" is due")
		return none, nil
	}
	c.host.overlapping.Forget(scheduledID(o.Previous))
	start, err := def.StartRequest(&due)
	if err != nil {
		return none, err
	}
	return none, full(c.host.Type.Start).SendDurable(entity.WithKey(c.ctx, ""), c.host.Entities, scheduledID(o.Due), start)
}

func scheduledID(due int64) string { return runlog.TimeOf(due).Format(time.RFC3339Nano) }

// findUnfinished returns the ID of a run that has not finished, or "". The start of the previous scheduled one may
// still be in the inbox. It reads the store, so that it works while a run's node is down.
func (host *Host) findUnfinished(previous int64) (string, error) {
	ctx, cancel := context.WithTimeout(work.Unattended(context.Background()), entity.DefaultTimeout)
	defer cancel()
	waiting, _, err := host.Inbox.Service().Immediate(ctx, host.Inbox.typ, scheduledID(previous))
	if err != nil || len(waiting) > 0 {
		return scheduledID(previous), err
	}
	_, listed, err := host.CountUnfinished(ctx)
	if err != nil {
		return "", err
	}
	for _, id := range slices.Compact([]string{scheduledID(previous), cmp.Or(listed, scheduledID(previous))}) { // a list may lag
		h, err := host.Peek(ctx, id)
		if !errors.Is(err, runlog.ErrNotFound) && (err != nil || !h.Status.Finished()) {
			return id, err
		}
	}
	return "", nil
}

func (host *Host) reportMissed(s definition.ScheduleStep) {
	reason := "overlap"
	if s.Starts {
		reason = "outage"
	}
	host.Counters.Missed.Add(uint64(s.Missed))
	host.Warnings.Warn("scheduled runs were missed", reason, slog.Int("runs", s.Missed),
		slog.String("first", scheduledID(s.FirstMissed)), slog.String("next", scheduledID(s.Next.Due)))
}

// awaitOtherHost postpones an occurrence while a member has the schedule, and otherwise lets that end.
func awaitOtherHost(c command, o definition.Occurrence) {
	host, id := c.host, scheduledID(o.Due)
	replacedInSandbox := host.Type.Recurrence != nil
	if replacedInSandbox || !host.Inbox.Service().Declared(c.ctx, host.Type.TypeName, hasSchedule) {
		host.postponed.Forget(id)
		return
	}
	host.postponed.Add(id, "the node that hosts "+scheduleID+" lacks the option Schedule, which another member has")
	full(host.Type.occur).Remind(c.ctx, scheduleReminder, deliver.After(definition.CheckScheduleEvery), o)
}

// keepSchedule ensures the reminder at first, and whenever its entity has another host, whose
// schedule may differ. It does so after each due time too, because an occurrence that becomes a dead
// letter sets no next one. It ends with the node.
func (host *Host) keepSchedule(def *definition.Definition) {
	if def.Recurrence == nil || callonly.Is(host.Node) {
		return
	}
	var ensuredOn troupe.ID
	var known, proposed definition.Occurrence
	for running := true; running && host.Declared() == def; running = pace.Sleep(host.Node, definition.CheckScheduleEvery, host.Node.Done()) {
		if host.scheduleProblem.Load() == nil { // otherwise its time may have passed during the failures
			proposed = def.Recurrence.Following(known, time.Now())
			proposed.Previous = known.Previous
		}
		owner, _ := entityhook.Locate(host.Entities, scheduleID) // the call reports an error
		sameHost := owner == ensuredOn && !owner.IsZero()
		if sameHost && !known.IsDue(time.Now()) {
			continue
		}
		current, err := host.Type.ensureSchedule(work.Unattended(context.Background()), host.Entities, scheduleID, proposed)
		host.reportSchedule(err)
		ensuredOn = troupe.ID{}
		if err == nil {
			ensuredOn, known = owner, current
		}
	}
}

func (host *Host) reportSchedule(err error) {
	if err == nil {
		host.scheduleProblem.Store(nil)
		return
	}
	problem := &troupe.Wait{
		About: member.About{Type: host.Type.TypeName},
		What:  listing.WaitWorkflow, Since: time.Now(), Act: "finish the deployment, and check the database; it is retried",
		Why: fmt.Sprintf("workflow %q cannot set its schedule: %s", host.Type.Name, printable.Text(err.Error())),
	}
	if earlier := host.scheduleProblem.Load(); earlier != nil {
		problem.Since = earlier.Since
	}
	host.scheduleProblem.Store(problem)
}

func (host *Host) scheduleWaits() []troupe.Wait {
	waits := append(host.postponed.waits(host.Type.Name), host.overlapping.waits(host.Type.Name)...)
	if problem := host.scheduleProblem.Load(); problem != nil {
		waits = append(waits, *problem)
	}
	return waits
}
