package definition

import (
	"cmp"
	"errors"
	"reflect"
	"time"

	"github.com/troupe-go/troupe/internal/basics/timing"
	"github.com/troupe-go/troupe/internal/entities/schedule"
	"github.com/troupe-go/troupe/internal/workflows/runlog"
)

// This file decides when a schedule starts runs, and which due times it has missed. The decisions
// take the time as an argument. Package runentity stores them in a reminder.

// CheckScheduleEvery is how often a node checks the schedule's reminder, and the longest that a
// start is postponed at a time.
const CheckScheduleEvery = 5 * time.Second

// An Occurrence is the argument of the reminder. That is due once and sets the next, because a
// repeating one is not delivered to a program that no longer imports deliver/cron.
type Occurrence struct {
	Rule string `cbor:"1,keyasint"`
	Due  int64  `cbor:"2,keyasint"` // 0 for never

	// These are set only under NoOverlap.
	Previous int64 `cbor:"3,keyasint,omitempty"` // the due time of the last run that was started
	Waits    int   `cbor:"4,keyasint,omitempty"` // how often it has been postponed
}

// IsDue reports whether the occurrence's time has come.
func (o Occurrence) IsDue(now time.Time) bool { return o.Due != 0 && o.Due <= now.UnixMicro() }

// A Recurrence is a valid schedule.
type Recurrence struct {
	rule      string
	next      schedule.Recurrence
	catchUp   time.Duration
	noOverlap bool
}

func (r *Recurrence) first(now time.Time) Occurrence { return r.after(now.Truncate(time.Second), now) }

func (r *Recurrence) after(last, now time.Time) Occurrence {
	return Occurrence{Rule: r.rule, Due: r.next(last, now)}
}

// Step decides that. busy means that a run has not finished.
func (r *Recurrence) Step(o Occurrence, busy bool, now time.Time) ScheduleStep {
	const firstWait, maxCounted = 50 * time.Millisecond, 1_000_000
	due, oldest := runlog.TimeOf(o.Due), now.Add(-r.catchUp)
	if busy && due.After(oldest) {
		o.Waits++
		return ScheduleStep{Next: o, At: now.Add(timing.Backoff(min(o.Waits, 10), firstWait, CheckScheduleEvery)).UnixMicro()}
	}
	if o.Rule != r.rule { // the new schedule has missed nothing
		oldest = now
	}
	s := ScheduleStep{Starts: !busy, Next: r.after(due, oldest)}
	s.At = s.Next.Due
	if busy {
		s.Next.Previous, s.Missed, s.FirstMissed = o.Previous, 1, o.Due
	} else if r.noOverlap {
		s.Next.Previous = o.Due
	}
	for t := r.after(due, due); o.Rule == r.rule && t.IsDue(oldest) && s.Missed < maxCounted; t = r.after(runlog.TimeOf(t.Due), due) {
		s.Missed, s.FirstMissed = s.Missed+1, cmp.Or(s.FirstMissed, t.Due)
	}
	return s
}

// Following returns the next occurrence. If known is from this schedule, an interval keeps its times.
func (r *Recurrence) Following(known Occurrence, now time.Time) Occurrence {
	switch {
	case known.Rule != r.rule:
		return r.first(now)
	case known.IsDue(now):
		return r.after(runlog.TimeOf(known.Due), now)
	}
	return known
}

// newRecurrence returns nil without a schedule.
func newRecurrence(s Settings, input reflect.Type) (*Recurrence, error) {
	when := s.When
	if when == nil && (s.CatchUp != 0 || s.NoOverlap) {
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
	return &Recurrence{rule, next, s.CatchUp, s.NoOverlap}, err
}

// A ScheduleStep is what becomes of an occurrence that is due.
type ScheduleStep struct {
	Starts      bool
	Next        Occurrence
	At          int64 // of the next reminder
	Missed      int
	FirstMissed int64
}

// WantedOccurrence returns what the reminder should be. The host's schedule, which may be nil, wins
// over that of the proposing node. An occurrence that is already due still starts its run.
func WantedOccurrence(host *Recurrence, stored, proposed Occurrence, now time.Time) Occurrence {
	fits := func(o Occurrence) bool { return host == nil || o.Rule == host.rule }
	switch {
	case stored.Due != 0 && (fits(stored) || stored.IsDue(now)):
		return stored
	case stored.Due == 0 && fits(proposed):
		return proposed
	}
	return host.first(now)
}
