// Package schedule computes the due times of reminders, in Unix microseconds.
package schedule

import (
	"fmt"
	"strings"
	"time"

	"github.com/troupe-go/troupe/actor"
)

// ErrInvalid is documented as deliver.ErrSchedule.
const ErrInvalid = actor.Error("deliver: invalid schedule")

// ParseCron is set when package deliver/cron is initialized, so that other programs do not link a
// cron library.
var ParseCron func(text string) (Recurrence, error)

// A Schedule is due once or repeatedly.
type Schedule struct {
	once   func(now time.Time) time.Time
	repeat string
}

// Once is due at the time that due computes when the reminder is set.
func Once(due func(now time.Time) time.Time) Schedule { return Schedule{once: due} }

// Repeating follows the rule "every DURATION" or "cron ZONE EXPRESSION".
func Repeating(rule string) Schedule { return Schedule{repeat: rule} }

// Rule returns the rule to store, or "" if s is due once.
func (s Schedule) Rule() string { return s.repeat }

// First returns the first due time of a reminder set at now.
func (s Schedule) First(now time.Time) (int64, error) {
	if s.once != nil {
		return Micros(s.once(now)), nil
	}
	next, err := Parse(s.repeat)
	if err != nil {
		return 0, err
	}
	if due := next(now, now); due != 0 {
		return due, nil
	}
	return 0, fmt.Errorf("%w: %q never occurs", ErrInvalid, s.repeat)
}

// Same reports whether s is the schedule of a reminder that has the given rule, was set at set and
// is due at due.
func (s Schedule) Same(rule string, set, due int64) bool {
	if s.once == nil || rule != "" {
		return s.repeat == rule
	}
	then, later := Micros(s.once(time.UnixMicro(set))), Micros(s.once(time.UnixMicro(set).Add(time.Hour)))
	const slack = 100_000 // a relative schedule is evaluated shortly after set
	return due == then || later != then && due > then && due-then < slack
}

// Micros returns t as a due time: positive, rounded up, and at most the year 10000.
func Micros(t time.Time) int64 {
	const lastSecond = 253402300800
	if s := t.Unix(); s <= 0 || s >= lastSecond {
		return min(max(s, 1), lastSecond) * 1e6
	}
	return t.Add(time.Microsecond - 1).UnixMicro()
}

// A Recurrence returns the first due time after both the last one and now, or 0 if there is none.
type Recurrence func(last, now time.Time) int64

// Parse parses a stored rule.
func Parse(text string) (next Recurrence, err error) {
	const maxLength = 512
	switch kind, rest, _ := strings.Cut(text, " "); {
	case len(text) > maxLength:
		err = fmt.Errorf("longer than %d bytes", maxLength)
	case kind == "every":
		next, err = parseInterval(rest)
	case kind == "cron" && ParseCron == nil:
		err = actor.Error("this node must import package deliver/cron")
	case kind == "cron":
		next, err = ParseCron(rest)
	default:
		err = actor.Error("use At, After, Every or cron.Schedule")
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %.100q: %w", ErrInvalid, text, err)
	}
	return next, nil
}

func parseInterval(text string) (Recurrence, error) {
	d, err := time.ParseDuration(text)
	if err != nil || d < time.Millisecond {
		return nil, actor.Error("the interval must be at least 1 ms")
	}
	return func(last, now time.Time) int64 { return Micros(last.Add(max(now.Sub(last), 0).Truncate(d)).Add(d)) }, nil
}
