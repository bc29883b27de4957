package e2e

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"
	_ "time/tzdata"

	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/deliver/cron"
	"github.com/troupe-go/troupe/entity"
)

// remind makes the texts "set", "cancel" and "delete" control a reminder that sends "ring".
func (a *app) remind(when deliver.Schedule, ring func() error) {
	a.on = func(c entity.Ctx, text string) error {
		switch text {
		case "set":
			a.add.Remind(c, "alarm", when, "ring")
		case "cancel":
			c.CancelReminder("alarm")
		case "delete":
			c.Delete()
		case "ring":
			return ring()
		}
		return nil
	}
}

func TestReminderWakesItsEntityAndCatchesUpOnce(t *testing.T) {
	bothPlacements(t, func(a *app) {
		rings := make(chan time.Time, 100)
		a.remind(cron.Schedule("* * * * *", ""), func() error { rings <- time.Now().UTC(); return nil })
		a.sharding.Idle = time.Second
		a.start(2)
		a.send("a", "set")
		a.equal((<-rings).Format("04:05.0"), "01:00.0")
		time.Sleep(10 * time.Second)
		a.equal(a.App(0).Region().Stats().Entities()+a.App(1).Region().Stats().Entities(), 0)
		a.restartAll(5 * time.Minute)
		a.equal((<-rings).Minute(), 6)
		a.equal((<-rings).Format("04:05.0"), "07:00.0")
		a.send("a", "delete")
		time.Sleep(time.Second)
		a.equal([]int{a.stored(), len(rings)}, "[0 0]")
	})
}

// The command lands before, during and after the read of the due reminder.
func TestCancelledReminderNeverRuns(t *testing.T) {
	inBubble(t, func(a *app) {
		runs := make(chan bool, 1000)
		a.remind(deliver.After(20*time.Millisecond), func() error { runs <- true; return nil })
		a.start(1)
		stored := 0
		for i := range 80 {
			id, command := fmt.Sprint(i), []string{"cancel", "set"}[i%2]
			for _, text := range []string{"set", command} {
				_, err := a.add(a.t.Context(), a.App(0), id, text)
				a.is(err, nil)
				time.Sleep(14*time.Millisecond + time.Duration(i)*100*time.Microsecond)
			}
			time.Sleep(50 * time.Millisecond)
			lines := a.lines(id)[1:]
			stored += len(lines) - 1
			a.equal(lines[slices.Index(lines, command):], []string{"[cancel]", "[set ring]"}[i%2])
		}
		a.equal([]any{len(runs), stored > 40 && stored < 120}, []any{stored, true})
	})
}

func TestFailingOccurrenceKeepsTheSchedule(t *testing.T) {
	inBubble(t, func(a *app) {
		var attempts atomic.Int64
		a.remind(deliver.Every(10*time.Second), func() error { return fmt.Errorf("%w %d", entity.ErrTemporary, attempts.Add(1)) })
		a.start(1)
		a.send("a", "set")
		time.Sleep(35 * time.Second)
		a.equal([]any{len(a.deadLetters()), a.deadLetters()[0].Reminder, a.stored()}, "[1 alarm 1]")
		a.equal(a.deadLetters()[0].Error, "temporary failure 6") // of the third occurrence
		_, err := a.add.CallDurable(a.t.Context(), a.App(0), "a", "ring")
		a.is(err, deliver.ErrDeadLetter)
	}, entity.Attempts(2))
}

func TestDelayedMessages(t *testing.T) {
	inBubble(t, func(a *app) {
		a.start(2)
		for i, d := range []time.Duration{time.Minute, time.Second, -1e18} {
			a.is(a.add.SendAt(a.t.Context(), a.App(i%2), "a", time.Now().Add(d), fmt.Sprint(i)), nil)
		}
		time.Sleep(time.Minute - time.Millisecond)
		a.equal(a.lines("a"), "[2 1]")
		time.Sleep(10 * time.Millisecond)
		a.equal(a.lines("a"), "[2 1 0]")
	})
}

func TestCron(t *testing.T) {
	for _, tt := range []struct{ expression, zone, times string }{
		{"0 9 * * MON-FRI", "Asia/Kolkata", "01-01T04:00 01-04T03:30 01-05T03:30"},
		{"30 2 * * *", "Europe/Berlin", "03-27T01:30 03-28T01:30 03-29T00:30"}, // 02:30 does not exist
		{"30 2 * * *", "Europe/Berlin", "10-30T00:30 10-31T00:30 11-01T01:30"}, // it occurs twice
		{"30 1 * * *", "America/New_York", "11-06T05:30 11-07T05:30 11-08T06:30"},
		{"30 2 * * *", "America/New_York", "03-13T07:30 03-14T07:30 03-15T06:30"},
		{"@hourly", "Europe/Berlin", "10-30T23:00 10-31T00:00 10-31T01:00 10-31T02:00"},
		{"0 0 13 * FRI", "", "01-08T00:00 01-13T00:00 01-15T00:00"},
	} {
		times := strings.Fields(tt.times)
		at, err := time.Parse("2006-01-02T15:04", "2027-"+times[0])
		for _, want := range times[1:] {
			if err == nil {
				at, err = cron.Schedule(tt.expression, tt.zone).Next(at)
			}
			if got := at.UTC().Format("01-02T15:04"); got != want || err != nil {
				t.Errorf("%s in %s: got %s, %v; want %s", tt.expression, tt.zone, got, err, want)
			}
		}
	}
}

func TestInvalidSchedules(t *testing.T) {
	for i, s := range []deliver.Schedule{
		{},
		deliver.Every(0), deliver.Every(-time.Hour), cron.Schedule("", ""), cron.Schedule("61 * * * *", ""), cron.Schedule("0 0 30 2 *", ""),
		cron.Schedule("@daily", "Mars/Olympus"), cron.Schedule("@daily", "Local"), cron.Schedule("TZ=UTC", ""),
	} {
		if _, err := s.Next(time.Now()); !errors.Is(err, deliver.ErrSchedule) {
			t.Errorf("schedule %d: got %v", i, err)
		}
	}
}

func FuzzCron(f *testing.F) {
	f.Add("*/5 1-3 * JAN,OCT SUN", uint32(1824940800))
	f.Add("@every 90s", uint32(1))
	f.Fuzz(func(t *testing.T, expression string, second uint32) {
		now := time.Unix(int64(second), 0)
		if next, err := cron.Schedule(expression, "Europe/Berlin").Next(now); err == nil && !next.After(now) {
			t.Errorf("%v follows %v", next, now)
		}
	})
}
