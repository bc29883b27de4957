package workflow

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/extension"
	"github.com/troupe-go/troupe/internal/pace"
	"github.com/troupe-go/troupe/internal/printable"
	"github.com/troupe-go/troupe/internal/schedule"
	"github.com/troupe-go/troupe/store"
)

// Schedule starts a run at each due time of a cron.Schedule or a deliver.Every. The workflow's input
// must be a time.Time. It is the due time in UTC, and the run's ID is that time in RFC 3339.
//
// Runs may overlap. After an outage one run starts, for the first due time that was missed. The
// schedule ends when no member declares it any more.
func Schedule(when deliver.Schedule) Option { return func(s *settings) { s.when = &when } }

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
}

func (o occurrence) isDue(now time.Time) bool { return o.Due != 0 && o.Due <= now.UnixMicro() }

var occurrences = ownCodec[occurrence]()

// A recurrence is a valid schedule.
type recurrence struct {
	rule string
	next schedule.Recurrence
}

// newRecurrence returns nil without a schedule.
func newRecurrence(when *deliver.Schedule, input reflect.Type) (*recurrence, error) {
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
	return &recurrence{rule, next}, err
}

func (r *recurrence) first(now time.Time) occurrence { return r.after(now.Truncate(time.Second), now) }

func (r *recurrence) after(last, now time.Time) occurrence {
	return occurrence{r.rule, r.next(last, now)}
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
		s.remind(wanted)
	}
	return wanted, nil
}

func (s scheduling) remind(o occurrence) {
	if o.Due != 0 {
		s.m.kind.occur.Remind(s.c, scheduleReminder, deliver.At(timeOf(o.Due)), o)
	}
}

// occur starts a run and sets the next reminder, in one commit.
func (s scheduling) occur(o occurrence) (entity.None, error) {
	def, due := s.m.declared.Load(), timeOf(o.Due)
	if def.recurrence == nil {
		s.awaitOtherHost(o)
		return none, nil
	}
	s.remind(def.recurrence.after(due, timeOf(s.at)))
	return none, startRun(s.c, s.m.public, def, due.Format(time.RFC3339Nano), &due)
}

// awaitOtherHost postpones an occurrence while a member has the schedule, and otherwise lets that end.
func (s scheduling) awaitOtherHost(o occurrence) {
	m, id := s.m, timeOf(o.Due).Format(time.RFC3339Nano)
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
	waits := m.postponed.waits(m.kind.name)
	if problem := m.scheduleProblem.Load(); problem != nil {
		waits = append(waits, *problem)
	}
	return waits
}
