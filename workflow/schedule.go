package workflow

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"reflect"
	"slices"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/basics/extension"
	"github.com/troupe-go/troupe/internal/basics/pace"
	"github.com/troupe-go/troupe/internal/basics/printable"
	"github.com/troupe-go/troupe/internal/entities/schedule"
	"github.com/troupe-go/troupe/store"
)

// Schedule starts a run at each due time of a cron.Schedule or a deliver.Every. The workflow's input
// must be a time.Time. It is the due time in UTC, and the run's ID is that time in RFC 3339.
//
// Runs may overlap, unless there is [NoOverlap]. After an outage one run starts, for the first due time that
// was missed. The others are logged and counted, unless there is [CatchUp]. The schedule ends when no member declares it any more.
func Schedule(when deliver.Schedule) Option { return func(s *settings) { s.when = &when } }

// CatchUp makes a [Schedule] start a run for each missed time that is at most d ago, oldest first.
func CatchUp(d time.Duration) Option { return func(s *settings) { s.catchUp = d } }

// NoOverlap makes a [Schedule] start no run while the workflow has an unfinished one. A due time waits for that
// as long as [CatchUp] allows, by default not at all, and then counts as missed.
func NoOverlap() Option { return func(s *settings) { s.noOverlap = true } }

// These names are stored.
const (
	scheduleID       = "troupe.schedule" // of the entity with the reminder; it never changes, so it is not listed
	scheduleReminder = "schedule"
	hasSchedule      = "has-schedule" // a method name that only nodes with the option declare
)

const checkScheduleEvery = 5 * time.Second

var errReservedID = fmt.Errorf("%w: the ID %s is reserved in a workflow with a schedule", store.ErrBadArgument, scheduleID)

// An occurrence is the argument of the reminder. That is due once and sets the next, because a
// repeating one is not delivered to a program that no longer imports deliver/cron.
type occurrence struct {
	Rule string `cbor:"1,keyasint"`
	Due  int64  `cbor:"2,keyasint"` // 0 for never

	// These are set only under NoOverlap.
	Previous int64 `cbor:"3,keyasint,omitempty"` // the due time of the last run that was started
	Waits    int   `cbor:"4,keyasint,omitempty"` // how often it has been postponed
}

func (o occurrence) isDue(now time.Time) bool { return o.Due != 0 && o.Due <= now.UnixMicro() }

var occurrences = ownCodec[occurrence]()

// A recurrence is a valid schedule.
type recurrence struct {
	rule      string
	next      schedule.Recurrence
	catchUp   time.Duration
	noOverlap bool
}

// newRecurrence returns nil without a schedule.
func newRecurrence(s settings, input reflect.Type) (*recurrence, error) {
	when := s.when
	if when == nil && (s.catchUp != 0 || s.noOverlap) {
		return nil, errors.New("the options CatchUp and NoOverlap need the option Schedule")
	}
	if when == nil {
		return nil, nil
	}
	rule := schedule.Schedule(*when).Rule()
	if rule == "" || input != reflect.TypeFor[time.Time]() {
		return nil, errors.New("the option Schedule needs a cron.Schedule or a deliver.Every, and a workflow whose input is a time.Time")
	}
	if _, err := when.Next(time.Now()); err != nil {
		return nil, err
	}
	next, err := schedule.Parse(rule)
	return &recurrence{rule, next, s.catchUp, s.noOverlap}, err
}

func (r *recurrence) first(now time.Time) occurrence { return r.after(now.Truncate(time.Second), now) }

func (r *recurrence) after(last, now time.Time) occurrence {
	return occurrence{Rule: r.rule, Due: r.next(last, now)}
}

// A scheduleStep is what becomes of an occurrence that is due.
type scheduleStep struct {
	starts      bool
	next        occurrence
	at          int64 // of the next reminder
	missed      int
	firstMissed int64
}

// step decides that. busy means that a run has not finished.
func (r *recurrence) step(o occurrence, busy bool, now time.Time) scheduleStep {
	const firstWait, maxCounted = 50 * time.Millisecond, 1_000_000
	due, oldest := timeOf(o.Due), now.Add(-r.catchUp)
	if busy && due.After(oldest) {
		o.Waits++
		return scheduleStep{next: o, at: now.Add(min(firstWait<<min(o.Waits, 10), checkScheduleEvery)).UnixMicro()}
	}
	if o.Rule != r.rule { // the new schedule has missed nothing
		oldest = now
	}
	s := scheduleStep{starts: !busy, next: r.after(due, oldest)}
	s.at = s.next.Due
	if busy {
		s.next.Previous, s.missed, s.firstMissed = o.Previous, 1, o.Due
	} else if r.noOverlap {
		s.next.Previous = o.Due
	}
	for t := r.after(due, due); o.Rule == r.rule && t.isDue(oldest) && s.missed < maxCounted; t = r.after(timeOf(t.Due), due) {
		s.missed, s.firstMissed = s.missed+1, cmp.Or(s.firstMissed, t.Due)
	}
	return s
}

// following returns the next occurrence. If known is from this schedule, an interval keeps its times.
func (r *recurrence) following(known occurrence, now time.Time) occurrence {
	switch {
	case known.Rule != r.rule:
		return r.first(now)
	case known.isDue(now):
		return r.after(timeOf(known.Due), now)
	}
	return known
}

// wantedOccurrence returns what the reminder should be. The host's schedule, which may be nil, wins
// over that of the proposing node. An occurrence that is already due still starts its run.
func wantedOccurrence(host *recurrence, stored, proposed occurrence, now time.Time) occurrence {
	fits := func(o occurrence) bool { return host == nil || o.Rule == host.rule }
	switch {
	case stored.Due != 0 && (fits(stored) || stored.isDue(now)):
		return stored
	case stored.Due == 0 && fits(proposed):
		return proposed
	}
	return host.first(now)
}

// scheduling has the commands of the entity scheduleID.
type scheduling command

// ensure sets the reminder if it is missing or outdated, and returns its occurrence.
func (s scheduling) ensure(proposed occurrence) (occurrence, error) {
	var stored occurrence
	data, err := extension.Of[extension.Mail](s.c).ReminderArgument(scheduleReminder)
	if data != nil {
		_, err = occurrences.Decode(data, &stored)
	}
	if err != nil {
		return stored, err
	}
	wanted := wantedOccurrence(s.m.declared.Load().recurrence, stored, proposed, timeOf(s.at))
	if wanted != stored {
		wanted.Previous = cmp.Or(stored.Previous, proposed.Previous)
		s.remind(wanted, wanted.Due)
	}
	return wanted, nil
}

func (s scheduling) remind(o occurrence, at int64) {
	if o.Due != 0 {
		s.m.kind.occur.Remind(s.c, scheduleReminder, deliver.At(timeOf(at)), o)
	}
}

// occur starts a run and sets the next reminder, in one commit.
func (s scheduling) occur(o occurrence) (entity.None, error) {
	def, due := s.m.declared.Load(), timeOf(o.Due)
	if def.recurrence == nil {
		s.awaitOtherHost(o)
		return none, nil
	}
	var unfinished string
	var err error
	if def.noOverlap {
		unfinished, err = s.m.findUnfinished(o.Previous)
	}
	if err != nil {
		s.m.warnings.Warn("a scheduled run waits, because the earlier runs cannot be read", "unreadable", slog.Any("error", err))
		s.remind(o, s.at+checkScheduleEvery.Microseconds())
		return none, nil
	}
	busy := unfinished != ""
	step := def.recurrence.step(o, busy, timeOf(s.at))
	s.remind(step.next, step.at)
	if step.missed > 0 {
		s.c.AfterCommit(func(context.Context) { s.m.reportMissed(step) })
	}
	if busy {
		s.m.overlapping.note(unfinished, "the run for "+scheduledID(o.Due)+" is due")
		return none, nil
	}
	s.m.overlapping.forget(scheduledID(o.Previous))
	return none, startRun(s.c, s.m.public, def, scheduledID(o.Due), &due)
}

func scheduledID(due int64) string { return timeOf(due).Format(time.RFC3339Nano) }

// findUnfinished returns the ID of a run that has not finished, or "". The start of the previous scheduled one may
// still be in the inbox. It reads the store, so that it works while a run's node is down.
func (m *manager) findUnfinished(previous int64) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), entity.DefaultTimeout)
	defer cancel()
	waiting, _, err := m.mail.service().Immediate(ctx, m.mail.typ, scheduledID(previous))
	if err != nil || len(waiting) > 0 {
		return scheduledID(previous), err
	}
	_, listed, err := m.countUnfinished(ctx)
	if err != nil {
		return "", err
	}
	for _, id := range slices.Compact([]string{scheduledID(previous), cmp.Or(listed, scheduledID(previous))}) { // a list may lag
		h, err := m.peek(ctx, id)
		if !errors.Is(err, ErrNotFound) && (err != nil || !h.status.Finished()) {
			return id, err
		}
	}
	return "", nil
}

func (m *manager) reportMissed(s scheduleStep) {
	reason := "overlap"
	if s.starts {
		reason = "outage"
	}
	m.counters.missed.Add(uint64(s.missed))
	m.warnings.Warn("scheduled runs were missed", reason, slog.Int("runs", s.missed),
		slog.String("first", scheduledID(s.firstMissed)), slog.String("next", scheduledID(s.next.Due)))
}

// awaitOtherHost postpones an occurrence while a member has the schedule, and otherwise lets that end.
func (s scheduling) awaitOtherHost(o occurrence) {
	m, id := s.m, scheduledID(o.Due)
	replacedInSandbox := m.kind.recurrence != nil
	if replacedInSandbox || !m.mail.service().Declared(s.c, TypePrefix+m.kind.name, hasSchedule) {
		m.postponed.forget(id)
		return
	}
	m.postponed.note(id, "the node that hosts "+scheduleID+" lacks the option Schedule, which another member has")
	m.kind.occur.Remind(s.c, scheduleReminder, deliver.After(checkScheduleEvery), o)
}

// keepSchedule ensures the reminder at first, and whenever its entity has another host, whose
// schedule may differ. It does so after each due time too, because an occurrence that becomes a dead
// letter sets no next one. It ends with the node.
func (m *manager) keepSchedule(def *definition) {
	if def.recurrence == nil {
		return
	}
	var ensuredOn troupe.ID
	var known, proposed occurrence
	for running := true; running && m.declared.Load() == def; running = pace.Sleep(m.node, checkScheduleEvery, m.node.Done()) {
		if m.scheduleProblem.Load() == nil { // otherwise its time may have passed during the failures
			proposed = def.recurrence.following(known, time.Now())
			proposed.Previous = known.Previous
		}
		host, _ := m.client.Locate(scheduleID) // the call reports an error
		sameHost := host == ensuredOn && !host.IsZero()
		if sameHost && !known.isDue(time.Now()) {
			continue
		}
		current, err := m.kind.ensureSchedule(context.Background(), m.client, scheduleID, proposed)
		m.reportSchedule(err)
		ensuredOn = troupe.ID{}
		if err == nil {
			ensuredOn, known = host, current
		}
	}
}

func (m *manager) reportSchedule(err error) {
	if err == nil {
		m.scheduleProblem.Store(nil)
		return
	}
	problem := &troupe.Wait{
		What: WaitWorkflow, Since: time.Now(), Act: "finish the deployment, and check the database; it is retried",
		Why: fmt.Sprintf("workflow %q cannot set its schedule: %s", m.kind.name, printable.Text(err.Error())),
	}
	if earlier := m.scheduleProblem.Load(); earlier != nil {
		problem.Since = earlier.Since
	}
	m.scheduleProblem.Store(problem)
}

func (m *manager) scheduleWaits() []troupe.Wait {
	waits := append(m.postponed.waits(m.kind.name), m.overlapping.waits(m.kind.name)...)
	if problem := m.scheduleProblem.Load(); problem != nil {
		waits = append(waits, *problem)
	}
	return waits
}
