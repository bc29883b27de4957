package deliver

import (
	"time"

	"github.com/troupe-go/troupe/internal/entities/schedule"
)

// ErrSchedule means that a schedule is invalid or never occurs.
const ErrSchedule = schedule.ErrInvalid

// A Schedule says when a reminder is due. If a repeating reminder misses occurrences, such as
// during downtime, it runs once for all of them and then continues on its schedule.
// Package deliver/cron provides calendar schedules.
type Schedule schedule.Schedule

// At is due once, at t.
func At(t time.Time) Schedule { return Schedule(schedule.Once(func(time.Time) time.Time { return t })) }

// After is due once, d after the reminder is set.
func After(d time.Duration) Schedule {
	return Schedule(schedule.Once(func(now time.Time) time.Time { return now.Add(d) }))
}

// Every is due at each multiple of d after the reminder is set. d must be at least 1 ms.
func Every(d time.Duration) Schedule { return Schedule(schedule.Repeating("every " + d.String())) }

// Next returns when a reminder set at now would first be due, or an [ErrSchedule].
func (s Schedule) Next(now time.Time) (time.Time, error) {
	due, err := schedule.Schedule(s).First(now)
	return time.UnixMicro(due), err
}
