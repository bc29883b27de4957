package inboxstate

import (
	"fmt"
	"testing"
	"time"

	"github.com/troupe-go/troupe/internal/entities/inbox/note"
	storedriver "github.com/troupe-go/troupe/store/driver"
)

const second = int64(time.Second / time.Microsecond)

func immediateAt(id, sent int64) note.Decoded {
	return note.Decode(&storedriver.Message{Position: storedriver.Position{ID: id}, Sent: sent})
}

func reminderAt(id, due int64) note.Decoded {
	return note.Decode(&storedriver.Message{Position: storedriver.Position{ID: id, Due: due}, Reminder: fmt.Sprint("r", id)})
}

func idsOf(messages []note.Decoded) string {
	ids := []int64{}
	for _, m := range messages {
		ids = append(ids, m.ID)
	}
	return fmt.Sprint(ids)
}

func TestInOrder(t *testing.T) {
	setLate, postponed := reminderAt(3, 1), reminderAt(3, 90)
	setLate.Sent, postponed = 50, postponed.With(0, note.Note{Scheduled: 10})
	for name, c := range map[string]struct {
		messages []note.Decoded
		next     int64
		want     string
	}{
		"complete":                 {[]note.Decoded{immediateAt(1, 5), reminderAt(2, 10)}, 0, "[1 2]"},
		"only timed ones left out": {[]note.Decoded{immediateAt(1, 5), reminderAt(2, 10)}, 11, "[1 2]"},
		"earlier ones left out":    {[]note.Decoded{immediateAt(1, 5), reminderAt(2, 10)}, 1, "[1]"},
		"sent when it was due":     {[]note.Decoded{immediateAt(1, 10), reminderAt(2, 10)}, 1, "[1]"},
		"later ones left out":      {[]note.Decoded{immediateAt(1, 5), immediateAt(2, 11), reminderAt(3, 10)}, 1, "[1 2 3]"},
		"between two reminders":    {[]note.Decoded{immediateAt(1, 15), reminderAt(2, 10), reminderAt(3, 20)}, 1, "[1 2]"},
		"set for a past time":      {[]note.Decoded{immediateAt(1, 40), setLate}, 1, "[1]"},
		"postponed":                {[]note.Decoded{immediateAt(1, 40), postponed}, 1, "[1 3]"},
		"no immediate one":         {[]note.Decoded{reminderAt(1, 1)}, 1, "[1]"},
		"no timed one":             {[]note.Decoded{immediateAt(1, 5)}, 1, "[1]"},
		"empty":                    {nil, 1, "[]"},
	} {
		got := inOrder(Page{Messages: c.messages, Next: c.next})
		if idsOf(got.Messages) != c.want || got.Next != c.next {
			t.Errorf("%s: messages %s, next %d; want %s, %d", name, idsOf(got.Messages), got.Next, c.want, c.next)
		}
	}
}

func TestRetryTime(t *testing.T) {
	for attempts, want := range map[int]time.Duration{
		0: 0, 1: 0, 2: 100 * time.Millisecond, 4: 700 * time.Millisecond, 10: 51100 * time.Millisecond, 12: 111100 * time.Millisecond,
	} {
		if got := retryTime(attempts); got != want {
			t.Errorf("retryTime(%d) = %v, want %v", attempts, got, want)
		}
	}
	if got := retryTime(1<<31 - 1); got < 24*time.Hour {
		t.Errorf("retryTime of endless attempts = %v", got)
	}
}

// A failingInbox steps a blockedTime through messages that were all sent at time 0.
type failingInbox struct {
	attempts int   // of the type
	failures []int // of each message; below attempts, it then succeeds
	took     int64 // each attempt
	moves    bool  // the entity gets a new owner before each retry
}

// release returns when a reminder that is due at a time may pass, or -1 if it waits for all.
func (in failingInbox) release(due int64) int64 {
	var lost blockedTime
	var at int64
	for i, failures := range in.failures {
		m := immediateAt(int64(i+1), 0)
		for ; m.Attempts < failures; m.Attempts++ {
			delay := retryDelay(m.Attempts + 1).Microseconds()
			if m.Attempts+1 == in.attempts {
				delay = 0
			}
			if in.moves && m.Attempts > 0 {
				lost = blockedTime{}
			}
			lost = lost.add(m, at, at+in.took+delay)
			m = m.With(m.Attempts, note.Note{Blocked: lost.earlier})
			at += in.took
			if len((&History{blocked: lost}).Overdue([]note.Decoded{reminderAt(99, due)}, NewLimits(in.attempts, 0, 0), at)) > 0 {
				return at
			}
			at += delay
		}
		if failures < in.attempts {
			at += in.took
		}
	}
	return -1
}

func TestWhenAReminderPassesFailingMessages(t *testing.T) {
	const never, ms = -1, second / 1000
	for name, c := range map[string]struct {
		failingInbox
		due, want int64
	}{
		"one failing message":         {failingInbox{attempts: 10, failures: []int{10, 0}}, 1, never},
		"one that times out":          {failingInbox{attempts: 10, failures: []int{10, 0}, took: 30 * second}, 1, never},
		"due at once":                 {failingInbox{attempts: 10, failures: []int{10, 10}}, 1, 51100 * ms},
		"due in ten seconds":          {failingInbox{attempts: 10, failures: []int{10, 10}}, 10 * second, 57400 * ms},
		"the same with moves":         {failingInbox{attempts: 10, failures: []int{10, 10}, moves: true}, 10 * second, 57400 * ms},
		"due during the last":         {failingInbox{attempts: 10, failures: []int{10, 10, 0}}, 52 * second, never},
		"due during the second":       {failingInbox{attempts: 10, failures: []int{10, 10, 10}}, 52 * second, 102900 * ms},
		"brief failures":              {failingInbox{attempts: 10, failures: []int{3, 3, 3, 3, 3, 3}}, 1, never},
		"long failures that recover":  {failingInbox{attempts: 10, failures: []int{8, 8, 8}}, 1, 51100 * ms},
		"slow healthy ones":           {failingInbox{attempts: 10, failures: []int{1, 0, 0, 0, 0, 0, 0, 0, 0, 1}, took: 10 * second}, 1, never},
		"timeouts":                    {failingInbox{attempts: 10, failures: []int{10, 10}, took: 30 * second}, 1, 381100 * ms},
		"quick failures, one attempt": {failingInbox{attempts: 1, failures: []int{1, 1, 1, 1}, took: ms}, 1, never},
		"timeouts, one attempt":       {failingInbox{attempts: 1, failures: []int{1, 1, 1, 1}, took: 30 * second}, 1, 60 * second},
	} {
		if got := c.release(c.due); got != c.want {
			t.Errorf("%s: the reminder passes at %d µs, want %d", name, got, c.want)
		}
	}
}

func TestBlockedTimeEndsWithItsBacklog(t *testing.T) {
	lost := blockedTime{id: 1, last: note.Span{Length: 60 * second, End: 60 * second}}
	for sent, want := range map[int64]bool{59 * second: true, 61 * second: false} {
		m := immediateAt(2, sent)
		if got := lost.add(m, 62*second, 63*second).exceeds(0, retryTime(10)); got != want {
			t.Errorf("after a failure of a message sent at %d µs: exceeds = %v, want %v", sent, got, want)
		}
	}
}

func TestOnlyDueRemindersAreOverdue(t *testing.T) {
	lost := blockedTime{id: 2, earlier: note.Span{Length: 60 * second, End: 60 * second}, last: note.Span{Length: second, End: 61 * second}}
	delayed, postponed := reminderAt(3, 1), reminderAt(6, 70*second)
	delayed.Reminder, postponed = "", postponed.With(0, note.Note{Scheduled: 1})
	page := []note.Decoded{immediateAt(2, 0), delayed, reminderAt(4, 2), reminderAt(5, 30*second), postponed}
	if got := idsOf((&History{blocked: lost}).Overdue(page, NewLimits(10, 0, 0), 60*second)); got != "[4]" {
		t.Errorf("overdue = %s, want [4]", got)
	}
	for next, want := range map[int64]bool{0: false, 1: true, 60 * second: true, 61 * second: false} {
		if got := MayHideReminders(Page{Messages: page, Next: next}, 60*second); got != want {
			t.Errorf("MayHideReminders with next %d = %v, want %v", next, got, want)
		}
	}
	if MayHideReminders(Page{Messages: page[2:], Next: 1}, 60*second) {
		t.Error("a page without delayed messages hides reminders")
	}
}
