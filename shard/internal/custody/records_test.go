package custody

import (
	"maps"
	"reflect"
	"slices"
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
	f.Add(appendTerms(nil, terms{line: []member.ID{sender}, replaces: []member.ID{sender}, formerLine: []member.ID{sender}, sendsFor: 5}))
	f.Add(appendKeys(nil, []key{{sender, 1, 2}, {sender, 1, 3}, {sender, -1, 3}}))
	f.Fuzz(func(t *testing.T, body []byte) {
		if got, err := parseTerms(&fields.Reader{Data: body}); err == nil && len(got.line)+len(got.replaces)+len(got.formerLine) > len(body) {
			t.Errorf("%d bytes gave the terms %v", len(body), got)
		}
		if keys, err := parseKeys(&fields.Reader{Data: body}); err == nil {
			again, err := parseKeys(&fields.Reader{Data: appendKeys(nil, slices.Collect(maps.Keys(keys)))})
			if err != nil || !maps.Equal(keys, again) {
				t.Errorf("%v became %v, %v", keys, again, err)
			}
		}
		first, err := parseItem(7, &fields.Reader{Data: body})
		if err != nil {
			return
		}
		want := &first.Items[0]
		second, err := parseItem(7, &fields.Reader{Data: append(appendItem(nil, &first, want), want.Payload...)})
		want.Flags &^= envelope.FlagAsk
		if err != nil || !reflect.DeepEqual(first, second) {
			t.Errorf("%+v became %+v, %v", first, second, err)
		}
	})
}
