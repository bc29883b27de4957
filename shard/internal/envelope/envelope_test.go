package envelope

import (
	"bytes"
	"errors"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/shard/internal/protocol"
)

func TestEnvelope(t *testing.T) {
	for _, e := range []Header{
		{Kind: Message},
		{Kind: Marker, Shard: -648, Epoch: protocol.Epoch{Term: 3, N: 1 << 60}},
		{
			Kind: Message, Hops: 2, Shard: math.MaxInt32, Epoch: protocol.Epoch{Term: 1, N: 2},
			Correlation: 77, Remaining: 3 * time.Second, ID: strings.Repeat("ü", 300),
		},
		{Kind: Message, Remaining: maxRemaining},
		{Kind: Relayed, Correlation: 5, ID: "#1", Node: member.ID{Address: member.Address{Host: "::1", Port: 65535}, UID: -1}},
		{Kind: Redirect, Correlation: 5, Node: member.ID{Address: member.Address{Host: "node", Port: 1}, UID: 7}},
		{Kind: Message, Flags: FlagKept | FlagRepeat, Number: 1 << 50, After: 1<<50 - 1, ID: "#1"},
		{
			Kind: Relayed, Flags: FlagKept | FlagCarried, Number: 9, ID: "#1", Correlation: 5,
			Node: member.ID{Address: member.Address{Host: "asker", Port: 1}, UID: 7}, Sender: member.ID{Address: member.Address{Host: "sender", Port: 2}, UID: 8},
		},
	} {
		frame := append(e.Append(nil), "rest"...)
		got, rest, err := Parse(frame)
		if err != nil || got != e || string(rest) != "rest" {
			t.Errorf("%+v came back as %+v, %q, %v", e, got, rest, err)
		}
		SetAddress(frame, protocol.Epoch{Term: 8, N: 9}, 10)
		e.Epoch, e.Correlation = protocol.Epoch{Term: 8, N: 9}, 10
		if got, _, _ := Parse(frame); got != e {
			t.Errorf("addressed anew: %+v, want %+v", got, e)
		}
		if e.Flags&FlagKept != 0 && e.Flags&FlagCarried == 0 {
			SetNumber(frame, 12, 11)
			e.Number, e.After = 12, 11
			if got, _, _ := Parse(frame); got != e {
				t.Errorf("numbered anew: %+v, want %+v", got, e)
			}
		}
	}
}

func FuzzEnvelope(f *testing.F) {
	f.Add([]byte{})
	f.Add(append(Header{Kind: Message, Shard: -1, Remaining: time.Hour, ID: "#engineering"}.Append(nil), "rest"...))
	f.Add(append(Header{Kind: Relayed, ID: "#1", Node: member.ID{Address: member.Address{Host: "node", Port: 1}, UID: 7}}.Append(nil), "rest"...))
	f.Add(append(Header{Kind: Message, Flags: FlagKept, Number: 7, After: 5, ID: "#1"}.Append(nil), "rest"...))
	f.Add(append(make([]byte, FixedSize), 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 1))
	f.Fuzz(func(t *testing.T, frame []byte) {
		e, rest, err := Parse(frame)
		if err != nil {
			if !errors.Is(err, ErrEnvelope) {
				t.Errorf("error of another kind: %v", err)
			}
			return
		}
		if e.Remaining < 0 || e.Remaining > maxRemaining {
			t.Errorf("remaining time %v", e.Remaining)
		}
		again, rest2, err := Parse(append(e.Append(nil), rest...))
		if err != nil || again != e || !bytes.Equal(rest, rest2) {
			t.Errorf("%+v came back as %+v, %v", e, again, err)
		}
	})
}
