package custody

import (
	"reflect"
	"testing"

	"github.com/troupe-go/troupe/internal/basics/fields"
	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/shard/internal/envelope"
	"github.com/troupe-go/troupe/shard/internal/message"
)

func FuzzItem(f *testing.F) {
	sender := member.ID{Address: member.Address{Host: "a", Port: 1}, UID: 2}
	item := message.Item{Message: message.Message{ID: "x", Tag: message.NewTag("k=v"), History: message.History{Number: 4, Failures: 2, Flags: envelope.FlagRepeat}}}
	f.Add(append(appendItem(nil, &message.Holding{Sender: sender, Shard: -3}, &item), "payload"...))
	f.Add(appendLine(nil, []member.ID{sender}))
	f.Fuzz(func(t *testing.T, body []byte) {
		if line, err := parseLine(&fields.Reader{Data: body}); err == nil && len(line) > len(body) {
			t.Errorf("%d bytes gave a line of %d", len(body), len(line))
		}
		first, err := parseItem(7, &fields.Reader{Data: body})
		if err != nil {
			return
		}
		want := &first.Items[0]
		second, err := parseItem(7, &fields.Reader{Data: append(appendItem(nil, &first, want), want.Payload...)})
		want.Flags &^= envelope.FlagAsk
		if want.Origin == nil {
			want.Origin = &first.Sender
		}
		if err != nil || !reflect.DeepEqual(first, second) {
			t.Errorf("%+v became %+v, %v", first, second, err)
		}
	})
}
