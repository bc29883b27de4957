package inbox

import (
	"slices"
	"testing"

	"github.com/troupe-go/troupe/store/driver"
)

func TestOnlyAStreamOfSendsDelaysReads(t *testing.T) {
	repeat := func(n int, messages ...driver.Message) []driver.MessagePage {
		return slices.Repeat([]driver.MessagePage{{Messages: messages}}, n)
	}
	send, ask, timed := driver.Message{}, driver.Message{ReplyTo: "a"}, driver.Message{Position: driver.Position{Due: 5}}
	for name, c := range map[string]struct {
		pages []driver.MessagePage
		want  bool
	}{
		"stream":           {repeat(lingerFrom, send, send), true},
		"few entities":     {repeat(lingerFrom-1, send, send), false},
		"one message each": {repeat(100, send), false},
		"reminders":        {repeat(100, timed, timed), false},
		"an ask":           {append(repeat(100, send, send), repeat(1, ask)...), false},
		"a long backlog":   {append(repeat(100, send, send), driver.MessagePage{Next: 1}), false},
	} {
		if got := streaming(c.pages); got != c.want {
			t.Errorf("%s: streaming = %v, want %v", name, got, c.want)
		}
	}
}
