package deliver

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	cron "github.com/netresearch/go-cron"

	"github.com/troupe-go/troupe/actor"
)

// ErrSchedule means that a schedule is invalid or never occurs.
const ErrSchedule = actor.Error("deliver: invalid schedule")

// A Schedule says when a reminder is due. If a repeating reminder misses occurrences, such as
// during downtime, it runs once for all of them and then continues on its schedule.
type Schedule struct {
	once   func(now time.Time) time.Time
	repeat string // stored: "every DURATION" or "cron ZONE EXPRESSION"
}

// At is due once, at t.
func At(t time.Time) Schedule { return Schedule{once: func(time.Time) time.Time { return t }} }

// After is due once, d after the reminder is set.
func After(d time.Duration) Schedule {
	return Schedule{once: func(now time.Time) time.Time { return now.Add(d) }}
}

// Every is due at each multiple of d after the reminder is set. d must be at least 1 ms.
func Every(d time.Duration) Schedule { return Schedule{repeat: "every " + d.String()} }

// Cron is due at the times of a five-field cron expression, such as "30 9 * * MON-FRI", or of a
// descriptor such as "@daily". zone is an IANA name such as "Europe/Berlin", or empty for UTC.
// Import time/tzdata if a node may lack the system's time zone database.
func Cron(expression, zone string) Schedule {
	return Schedule{repeat: "cron " + cmp.Or(zone, "UTC") + " " + expression}
}

// Next returns when a reminder set at now would first be due, or an [ErrSchedule].
func (s Schedule) Next(now time.Time) (time.Time, error) {
	due, err := s.first(now)
	return time.UnixMicro(due), err
}

func (s Schedule) first(now time.Time) (int64, error) {
	if s.once != nil {
		return micros(s.once(now)), nil
	}
	next, err := parseRepeat(s.repeat)
	if err != nil {
		return 0, err
	}
	if due := next(now, now); due != 0 {
		return due, nil
	}
	return 0, fmt.Errorf("%w: %q never occurs", ErrSchedule, s.repeat)
}

// micros returns t as a due time: positive, rounded up, and at most the year 10000.
func micros(t time.Time) int64 {
	const lastSecond = 253402300800
	if s := t.Unix(); s <= 0 || s >= lastSecond {
		return min(max(s, 1), lastSecond) * 1e6
	}
	return t.Add(time.Microsecond - 1).UnixMicro()
}

// A recurrence returns the first due time after both the last one and now, or 0 if there is none.
type recurrence func(last, now time.Time) int64

func parseRepeat(text string) (next recurrence, err error) {
	const maxLength = 512
	switch kind, rest, _ := strings.Cut(text, " "); {
	case len(text) > maxLength:
		err = fmt.Errorf("longer than %d bytes", maxLength)
	case kind == "every":
		next, err = parseInterval(rest)
	case kind == "cron":
		next, err = parseCron(rest)
	default:
		err = actor.Error("use At, After, Every or Cron")
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %.100q: %w", ErrSchedule, text, err)
	}
	return next, nil
}

func parseInterval(text string) (recurrence, error) {
	d, err := time.ParseDuration(text)
	if err != nil || d < time.Millisecond {
		return nil, actor.Error("the interval must be at least 1 ms")
	}
	return func(last, now time.Time) int64 { return micros(last.Add(max(now.Sub(last), 0).Truncate(d)).Add(d)) }, nil
}

func parseCron(text string) (recurrence, error) {
	name, expression, _ := strings.Cut(text, " ")
	if name == "Local" || strings.Contains(expression, "TZ=") {
		return nil, actor.Error("give the time zone by its IANA name, as the second argument")
	}
	zone, err := time.LoadLocation(name)
	if err != nil {
		return nil, err
	}
	schedule, err := cron.NewParser(cron.Minute | cron.Hour | cron.Dom | cron.Month | cron.Dow | cron.Descriptor | cron.DowOrDom).Parse(expression)
	if err != nil {
		return nil, err
	}
	return func(last, now time.Time) int64 {
		if now.Before(last) {
			now = last
		}
		next := schedule.Next(now.In(zone))
		for !next.IsZero() && !hourly(schedule) && repeatedHour(next) {
			next = schedule.Next(next)
		}
		if next.IsZero() {
			return 0
		}
		return micros(next)
	}, nil
}

// hourly reports whether a schedule is independent of the hour of the day.
func hourly(s cron.Schedule) bool {
	const allHours = 1<<24 - 1
	spec, ok := s.(*cron.SpecSchedule)
	return !ok || spec.Hour&allHours == allHours
}

// repeatedHour reports whether clocks were set back and show t for the second time.
func repeatedHour(t time.Time) bool {
	change, _ := t.ZoneBounds()
	_, before := change.Add(-time.Second).Zone()
	_, after := t.Zone()
	return !change.IsZero() && t.Sub(change) < time.Duration(before-after)*time.Second
}
