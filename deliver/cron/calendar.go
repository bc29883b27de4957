package cron

import (
	"math"
	"time"

	cron "github.com/netresearch/go-cron"
)

// Times in this file are in seconds. An instant is a Unix time. A wall time is what a zone's clocks
// show, encoded as if it were UTC, so every day has 24 hours and no time is skipped or repeated.
const (
	hour = 3600
	day  = 24 * hour

	maxOffset = 16 * hour // no zone is further from UTC
	maxDays   = 9 * 366   // February 29 can be eight years away

	wildcard = 1 << 63 // the parser's mark on a field that is "*" or "?"
	allHours = 1<<24 - 1
)

// A calendar finds the instants of a parsed expression in a time zone.
type calendar struct {
	fields *cron.SpecSchedule
	zone   *time.Location
	hourly bool // the expression matches every hour, so a repeated time runs twice
}

func newCalendar(fields *cron.SpecSchedule, zone *time.Location) calendar {
	return calendar{fields, zone, fields.Hour&allHours == allHours}
}

// next returns the first scheduled instant after t, or the zero time if there is none.
//
// Around a clock change a later wall time can be an earlier instant, so next takes the minimum
// over all days that can hold it.
func (c calendar) next(t time.Time) time.Time {
	after, best := t.Unix(), int64(math.MaxInt64)
	midnight := t.Add(-maxOffset * time.Second).Truncate(day * time.Second).Unix()
	for end := midnight + maxDays*day; midnight < end && midnight-maxOffset < best; midnight += day {
		if c.matchesDay(time.Unix(midnight, 0).UTC()) {
			best = min(best, c.firstOn(midnight, after))
		}
	}
	if best == math.MaxInt64 {
		return time.Time{}
	}
	return time.Unix(best, 0)
}

func has(field uint64, n int) bool { return field>>n&1 != 0 }

func (c calendar) matchesDay(date time.Time) bool {
	f := c.fields
	ofMonth, ofWeek := has(f.Dom, date.Day()), has(f.Dow, int(date.Weekday()))
	either := (f.Dom|f.Dow)&wildcard == 0
	return has(f.Month, int(date.Month())) && (ofMonth && ofWeek || either && (ofMonth || ofWeek))
}

// firstOn returns the earliest instant, later than after, of the day that starts at the wall time
// midnight. It returns math.MaxInt64 if there is none.
func (c calendar) firstOn(midnight, after int64) int64 {
	best := int64(math.MaxInt64)
	before, later := c.offset(midnight-maxOffset), c.offset(midnight+day+maxOffset)
	for minute := range 24 * 60 {
		if !has(c.fields.Hour, minute/60) || !has(c.fields.Minute, minute%60) {
			continue
		}
		for _, instant := range c.instants(midnight+int64(minute)*60, before, later) {
			if instant > after {
				best = min(best, instant)
			}
		}
	}
	return best
}

// instants returns when a wall time runs, given the zone's offsets before and after its day. The two
// results differ only if it runs twice.
func (c calendar) instants(wall, before, later int64) [2]int64 {
	first, second := wall-before, wall-later
	switch {
	case before == later || c.offset(second) != later: // before the change, or skipped by it
		second = first
	case c.offset(first) != before: // after the change
		first = second
	case !c.hourly: // repeated
		second = first
	}
	return [2]int64{first, second}
}

func (c calendar) offset(instant int64) int64 {
	_, offset := time.Unix(instant, 0).In(c.zone).Zone()
	return int64(offset)
}
