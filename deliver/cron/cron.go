// Package cron schedules reminders by cron expressions. Every node that hosts an entity with such a
// reminder must import it, as the method that sets the reminder does.
package cron

import (
	"cmp"
	"strings"
	"time"
	_ "time/tzdata" // a small image has no time zone database

	cron "github.com/netresearch/go-cron"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/internal/basics/timing"
	"github.com/troupe-go/troupe/internal/entities/schedule"
)

func init() { schedule.ParseCron = parse }

// Schedule is due at the times of a five-field cron expression, such as "30 9 * * MON-FRI", or of a
// descriptor such as "@daily". zone is an IANA name such as "Europe/Berlin", or empty for UTC.
// A zone that the system lacks is read from the database that this package embeds.
//
// The dialect is that of github.com/netresearch/go-cron, without its extensions. The days of the week
// are 0 to 7, so "0 9 * * 1/2" also runs on Sundays, unlike in robfig/cron. Write "1-6/2" to stop at Saturday.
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
	var next func(time.Time) time.Time
	switch times := times.(type) {
	case *cron.SpecSchedule:
		next = newCalendar(times, zone).next
	case cron.ConstantDelaySchedule: // @every
		next = func(t time.Time) time.Time { return t.Truncate(time.Second).Add(times.Delay) }
	default:
		return nil, actor.Error("the descriptor names no times")
	}
	return func(last, now time.Time) int64 {
		now = timing.Later(now, last)
		if due := next(now); !due.IsZero() {
			return schedule.Micros(due)
		}
		return 0
	}, nil
}
