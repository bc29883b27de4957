package inboxstate

import (
	"testing"
	"time"

	"github.com/troupe-go/troupe/internal/entities/inbox/note"
	storedriver "github.com/troupe-go/troupe/store/driver"
)

var (
	defaults = NewLimits(0, 0, 0)
	epoch    = time.UnixMicro(0)
)

func TestDecide(t *testing.T) {
	const ms, day = time.Millisecond, 24 * time.Hour
	type result struct {
		action   Action
		attempts int
		delay    time.Duration
		write    bool
		verdict  note.Verdict
	}
	full := note.Recipient{Type: "a", Entity: "b"}
	for name, c := range map[string]struct {
		f                       Failure
		age                     time.Duration
		attempts, exempt, limit int
		reminder, repeat        string
		want                    result
	}{
		"a first error":          {want: result{Retry, 1, 100 * ms, true, 0}},
		"the tenth":              {attempts: 9, want: result{DeadLetter, 10, 0, true, note.Unresolved}},
		"an invalid ID":          {f: Failure{InvalidID: true}, attempts: 9, want: result{DeadLetter, 10, 0, true, note.Refused}},
		"a rejection":            {f: Failure{Kind: Permanent}, want: result{DeadLetter, 1, 0, true, note.Refused}},
		"an outage":              {f: Failure{Kind: Temporary}, attempts: 9, want: result{Retry, 10, 27000 * ms, false, 0}},
		"a suspect in an outage": {f: Failure{Kind: Temporary, StartStored: true}, attempts: 9, want: result{Retry, 10, 27000 * ms, true, 0}},
		"an outage of a day":     {f: Failure{Kind: Temporary}, attempts: 9, age: day, want: result{DeadLetter, 10, 0, true, note.Unresolved}},
		"an old message":         {f: Failure{Kind: Temporary}, age: day, want: result{Retry, 1, 100 * ms, true, 0}},
		"chosen attempts":        {f: Failure{Kind: Temporary}, limit: 1, want: result{DeadLetter, 1, 0, true, note.Exhausted}},
		"a bug after an outage":  {attempts: 50, exempt: 50, want: result{Retry, 51, LongestRetry, true, 0}},
		"a reminder":             {f: Failure{CanPostpone: true}, reminder: "r", want: result{Postpone, 1, 100 * ms, true, 0}},
		"one that cannot move":   {reminder: "r", want: result{Retry, 1, 100 * ms, true, 0}},
		"one that waits":         {f: Failure{Obstacle: Unavailable, CanPostpone: true}, reminder: "r", want: result{Postpone, 0, time.Second, true, 0}},
		"a conflict":             {f: Failure{Obstacle: Conflict}, want: result{Wait, 0, 6 * ms, false, 0}},
		"a deployment":           {f: Failure{Obstacle: OutdatedHost}, want: result{Wait, 0, 0, false, 0}},
		"a rollback":             {f: Failure{Obstacle: OutdatedHost}, attempts: 9, age: time.Hour, want: result{Retry, 10, 27000 * ms, false, 0}},
		"a removed schedule":     {f: Failure{Obstacle: UnknownMethod}, attempts: 9, reminder: "r", repeat: "1h", want: result{DeadLetter, 10, 0, true, note.Unresolved}},
		"a full inbox":           {f: Failure{Obstacle: FullInbox, Awaits: full}, want: result{Wait, 0, 0, false, 0}},
		"full for a minute":      {f: Failure{Obstacle: FullInbox, Awaits: full}, age: time.Minute, want: result{Wait, 0, longestWait, true, 0}},
		"a possible deadlock":    {f: Failure{Obstacle: PossibleDeadlock}, age: day, want: result{Retry, 1, 100 * ms, true, 0}},
		"a deadlock":             {f: Failure{Kind: Temporary, Obstacle: Deadlock}, attempts: 9, want: result{DeadLetter, 10, 0, true, note.Unresolved}},
	} {
		m := storedriver.Message{Attempts: c.attempts, Reminder: c.reminder, Repeat: c.repeat, Error: note.Note{Exempt: c.exempt, Starts: 1}.String()}
		d := Decide(note.Decode(&m), c.f, NewLimits(c.limit, 0, 0), epoch.Add(c.age), 0.5)
		if got := (result{d.Action, d.Attempts, d.Delay, d.Write, d.Verdict}); got != c.want || d.Note.Starts != 0 {
			t.Errorf("%s: got %+v with %d starts, want %+v with none", name, got, d.Note.Starts, c.want)
		}
	}
}

func TestAnOutageCountsEveryAttemptAndWritesFew(t *testing.T) {
	var h History
	var d Decision
	m, now, writes := immediateAt(1, 0), epoch, 0
	for attempt := 1; d.Action != DeadLetter && attempt < 5000; attempt++ {
		d = h.Fail(m, Failure{Kind: Temporary}, defaults, now, 0)
		if d.Write {
			m = note.Decode(m.With(d.Attempts, d.Note).Message) // as if it were read again
			writes++
		}
		if d.Attempts != attempt || d.Note.Exempt != attempt || attempt-m.Attempts > maxUnwritten {
			t.Fatalf("attempt %d: %#v, and the store has %d", attempt, d, m.Attempts)
		}
		now = now.Add(d.Delay)
	}
	if took := now.Sub(epoch); took.Truncate(time.Minute) != DefaultOutage || writes > d.Attempts/9 {
		t.Errorf("given up after %v, %d attempts and %d writes", took, d.Attempts, writes)
	}
}

func TestOverdueRemindersDoNotBringARetryForward(t *testing.T) {
	h := History{blocked: blockedTime{inOutage: true}}
	h.YieldToReminders(Outcome{Result: Blocked, Delay: time.Minute}, epoch)
	var page Page
	overdue := []note.Decoded{reminderAt(2, 1)}
	if p := h.Plan(page, overdue, epoch); p.Step != DeliverOverdue {
		t.Errorf("with a reminder: %+v", p)
	}
	if p := h.Plan(page, nil, epoch.Add(time.Second)); p.Step != ResumeDelay || p.Outcome.Delay != 59*time.Second {
		t.Errorf("after the reminder: %+v", p)
	}
	if p := h.Plan(page, overdue, epoch.Add(time.Minute)); p.Step != DeliverInOrder {
		t.Errorf("when the retry is due: %+v", p)
	}
}
