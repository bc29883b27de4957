package envelope

import (
	"bytes"
	"reflect"
	"testing"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/cluster/call"
	"github.com/troupe-go/troupe/shard/internal/protocol"
)

var someNode = member.ID{Address: member.Address{Host: "a", Port: 7}, UID: -3}

var requests = []Request{
	{Token: 1, Shard: -4},
	{
		Token: 1 << 40, Flags: FlagAsk | FlagRepeat | FlagStarted, Shard: 9, Epoch: protocol.Epoch{Term: 2, N: 3}, Number: 5,
		Left: time.Second, Resumes: true, ResumeFrom: 300, Origin: &someNode, Metadata: "trace=1",
	},
}

func TestARequestSurvivesItsEncoding(t *testing.T) {
	for _, want := range requests {
		record := append(want.Append(nil, "entity"), "message"...)
		kind, token, body := call.Parse(record)
		var got Request
		id, message, err := got.Parse(token, body)
		if err != nil || kind != KindRequest || string(id) != "entity" || string(message) != "message" || !reflect.DeepEqual(got, want) {
			t.Errorf("got %+v, %q, %q, %v; want %+v", got, id, message, err, want)
		}
		for size := range len(body) - len("message") {
			if _, _, err := got.Parse(token, body[:size]); err == nil {
				t.Errorf("the first %d bytes of %+v are accepted", size, want)
			}
		}
	}
}

func TestAReportTellsTheOutcomeOfEachRequest(t *testing.T) {
	sent := &Report{Owner: someNode, IsFinal: true, Last: map[int]uint64{-1: 9}, Unhandled: map[uint64]Outcome{3: Open, 5: NotHandled, 7: Doubtful}}
	_, _, body := call.Parse(sent.Record())
	r, err := ParseReport(body)
	if err != nil || !reflect.DeepEqual(r, sent) {
		t.Fatalf("got %+v, %v; want %+v", r, err, sent)
	}
	for token, want := range map[uint64]Outcome{1: Handled, 3: Open, 5: NotHandled, 7: Doubtful, 9: Handled, 10: NotHandled} {
		if got := r.OutcomeOf(-1, token); got != want {
			t.Errorf("token %d has the outcome %d, want %d", token, got, want)
		}
	}
	if got := r.OutcomeOf(2, 1); got != NotHandled {
		t.Errorf("a request to a shard that has got none has the outcome %d", got)
	}
}

func FuzzRecords(f *testing.F) {
	for _, r := range requests {
		f.Add(r.Append(nil, "entity")[call.HeaderSize:])
	}
	f.Add((&Report{Last: map[int]uint64{1: 2}, Unhandled: map[uint64]Outcome{2: Open}}).Record()[call.HeaderSize:])
	f.Add(Notice{Shard: -1}.Record(KindLost)[call.HeaderSize:])
	f.Fuzz(func(t *testing.T, body []byte) {
		var first, second Request
		if id, message, err := first.Parse(1, body); err == nil {
			again := append(first.Append(nil, string(id)), message...)
			_, rest, err := second.Parse(1, again[call.HeaderSize:])
			if err != nil || !reflect.DeepEqual(first, second) || !bytes.Equal(rest, message) {
				t.Errorf("%+v became %+v, %v", first, second, err)
			}
		}
		if r, err := ParseReport(body); err == nil {
			if again, err := ParseReport(r.Record()[call.HeaderSize:]); err != nil || !reflect.DeepEqual(r, again) {
				t.Errorf("%+v became %+v, %v", r, again, err)
			}
		}
		if n, err := ParseNotice(body); err == nil {
			if again, err := ParseNotice(n.Record(KindLost)[call.HeaderSize:]); err != nil || n != again {
				t.Errorf("%+v became %+v, %v", n, again, err)
			}
		}
	})
}
