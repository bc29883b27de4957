// Package cron schedules reminders by cron expressions. Every node that hosts an entity with such a
// reminder must import it, as the method that sets the reminder does.
package cron

import (
	"cmp"
	"strings"
	"time"

	cron "github.com/netresearch/go-cron"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/internal/schedule"
)

func init() { schedule.ParseCron = parse }

// Schedule is due at the times of a five-field cron expression, such as "30 9 * * MON-FRI", or of a
// descriptor such as "@daily". zone is an IANA name such as "Europe/Berlin", or empty for UTC.
// Import time/tzdata if a node may lack the system's time zone database.
func Schedule(expression, zone string) deliver.Schedule {
	return deliver.Schedule(schedule.Repeating("cron " + cmp.Or(zone, "UTC") + " " + expression))
}

func parse(text string) (schedule.Recurrence, error) {
	name, expression, _ := strings.Cut(text, " ")
	if name == "Local" || strings.Contains(expression, "TZ=") {
		return nil, actor.Error("give the time zone by its IANA name, as the second argument")
	}
	zone, err := time.LoadLocation(name)
	if err != nil {
		return nil, err
	}
	times, err := cron.MustNewParser(cron.Minute | cron.Hour | cron.Dom | cron.Month | cron.Dow | cron.Descriptor | cron.DowOrDom).Parse(expression)
	if err != nil {
		return nil, err
	}
	return func(last, now time.Time) int64 {
		if now.Before(last) {
			now = last
		}
		next := times.Next(now.In(zone))
		for !next.IsZero() && !hourly(times) && repeatedHour(next) {
			next = times.Next(next)
		}
		if next.IsZero() {
			return 0
		}
		return schedule.Micros(next)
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
