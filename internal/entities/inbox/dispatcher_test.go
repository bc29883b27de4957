package inbox

import (
	"slices"
	"testing"

	"github.com/troupe-go/troupe/store"
)

func TestOnlyAStreamOfSendsDelaysReads(t *testing.T) {
	repeat := func(n int, messages ...store.Message) []store.MessagePage {
		return slices.Repeat([]store.MessagePage{{Messages: messages}}, n)
	}
	send, ask, timed := store.Message{}, store.Message{ReplyTo: "a"}, store.Message{Position: store.Position{Due: 5}}
	for name, c := range map[string]struct {
		pages []store.MessagePage
		want  bool
	}{
		"stream":           {repeat(lingerFrom, send, send), true},
		"few entities":     {repeat(lingerFrom-1, send, send), false},
		"one message each": {repeat(100, send), false},
		"reminders":        {repeat(100, timed, timed), false},
		"an ask":           {append(repeat(100, send, send), repeat(1, ask)...), false},
		"a long backlog":   {append(repeat(100, send, send), store.MessagePage{Next: 1}), false},
	} {
		if got := streaming(c.pages); got != c.want {
			t.Errorf("%s: streaming = %v, want %v", name, got, c.want)
		}
	}
}
