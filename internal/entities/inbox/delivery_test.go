package inbox

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/troupe-go/troupe/internal/entities/inbox/note"
	"github.com/troupe-go/troupe/store/driver"
)

// Three deliveries pass through an entity. A letter says what it does with each: handle it, fail it,
// return it without Begin, or panic.
func TestWhichDeliveriesOfARoundRun(t *testing.T) {
	for name, c := range map[string]struct {
		reminders bool
		cancelled []string
		steps     string
		want      string
	}{
		"all succeed":          {steps: "hhh", want: "[0 1 2]"},
		"a message fails":      {steps: "hfh", want: "[0 1]"},
		"one is returned":      {steps: "hrh", want: "[0]"},
		"a reminder fails":     {reminders: true, steps: "fhh", want: "[0 1 2]"},
		"a reminder panics":    {reminders: true, steps: "phh", want: "[0]"},
		"one is cancelled":     {reminders: true, cancelled: []string{"r1"}, steps: "hhh", want: "[0 2]"},
		"all are cancelled":    {reminders: true, cancelled: []string{driver.AllReminders}, steps: "hhh", want: "[]"},
		"that spares messages": {cancelled: []string{driver.AllReminders}, steps: "hhh", want: "[0 1 2]"},
	} {
		r, ran := new(round), []int{}
		r.cancel(c.cancelled)
		for i, step := range c.steps {
			d := &Delivery{Decoded: note.Decode(new(driver.Message)), round: r, index: i}
			if c.reminders {
				d.Reminder = fmt.Sprint("r", i)
			}
			r.open.Add(1)
			if step == 'r' {
				d.Returned(nil)
				continue
			}
			if d.Begin() {
				ran = append(ran, i)
			}
			if step == 'p' {
				d.Interrupt()
			}
			if step != 'h' {
				d.Fail(errors.New("failure"), false)
			}
			d.Settle()
			d.Handled()
		}
		if fmt.Sprint(ran) != c.want {
			t.Errorf("%s: %v ran, want %s", name, ran, c.want)
		}
	}
}

func TestAcknowledge(t *testing.T) {
	at, other := driver.Position{Due: 100, ID: 7}, driver.Position{Due: 900, ID: 3}
	for name, c := range map[string]struct {
		next     int64
		required bool
		want     []driver.Ack
	}{
		"once":           {want: []driver.Ack{{Position: at}}},
		"repeating":      {next: 200, want: []driver.Ack{{Position: at, Next: 200}}},
		"clock set back": {next: 50, want: []driver.Ack{{Position: at, Next: 101}}},
		"with another":   {required: true, want: []driver.Ack{{Position: at}, {Position: other}}},
	} {
		d := &Delivery{Decoded: note.Decode(&driver.Message{Position: at}), Next: func(time.Time) int64 { return c.next }}
		if c.required {
			d.Require(other)
		}
		var w driver.Write
		d.Acknowledge(&w, nil, nil)
		if fmt.Sprint(w.Mail.Acks) != fmt.Sprint(c.want) {
			t.Errorf("%s: acknowledges %v, want %v", name, w.Mail.Acks, c.want)
		}
	}
}
