package workflow

import (
	"reflect"
	"testing"

	"github.com/troupe-go/troupe/wire"
)

// releasedEvents has each kind with all the fields that release 0.4.0 stores in it.
func releasedEvents() []storedEvent {
	x := []byte("x")
	start := storedEvent{
		Kind: "started", Data: x, Began: 2, Due: 3, Number: 4, Undo: true, Metadata: "m", Token: 5, Node: 6, Turn: 7, Digest: x, Caller: x, Empties: x,
	}
	next := start
	next.Kind = "continued"
	return []storedEvent{
		start, next,
		{Kind: "signalled", Name: "n", Type: "t", Data: x, Token: 2},
		{Kind: "cancelled", Error: x},
		{Kind: "failing", Error: x},
		{Kind: "stalled", Status: Stalled, Error: x, Clean: true},
		{Kind: "retried"},
		{Kind: "finished", Status: Failed, Data: x, Error: x},
		{Kind: "progressed", Data: x},
		{Kind: "attached", Type: "t", Entity: x, Step: "s", Began: 2, Task: ":k", Name: "n", Caller: x},
		{Kind: "detached", Type: "t", Entity: x, Step: "s", Began: 2},
		{Kind: "kept"},
		{Kind: "woken"},
		{Kind: "claimed", Token: 2, Node: 3},
		{Kind: "released", Clean: true},
		{Kind: "released", Clean: true, Name: "limit", Step: "s", Began: 2, Undo: true},
		{Kind: "suspended"},
		{Kind: "began", Step: "s", StepKind: KindSignal, Undo: true, Node: 1, Name: "n", Due: 2},
		{Kind: "began", Step: "s", StepKind: KindCall, Type: "t", Entity: x, Name: "n", Data: x, Task: ":k"},
		{Kind: "retrying", Step: "s", StepKind: KindStep, Token: 1, Began: 2, Number: 3, Due: 4, Error: x, Clean: true, Status: Stalled},
		{Kind: "cancelling", Step: "s", StepKind: KindChild, Undo: true},
		{Kind: "ended", Step: "s", StepKind: KindStep, Token: 1, Node: 1, Began: 2, Number: 3, Data: x, Error: x, Clean: true, Due: 4},
		{Kind: "ended", Step: "s", StepKind: KindSignal, Name: "n", Number: 3},
		{Kind: "ended", Step: "s", StepKind: KindSelect, Number: 3, Due: 4},
		{Kind: "ended", Step: "s", StepKind: KindCall, Data: x, Task: ":k"},
		{Kind: "returned", Step: "s"},
		{Kind: "registered", Step: "s", Undo: true},
		{Kind: "reset", Step: "s", Token: 2, Clean: true},
		{Kind: "streamed", Name: "n", Step: "s", Turn: 2, Number: 3, Token: 4, Node: 5},
		{Kind: "of a later release", Name: "n", Data: x},
	}
}

func TestReleasedEventsKeepTheirStoredForm(t *testing.T) {
	for _, stored := range releasedEvents() {
		stored.At = 1
		if got := encodeEvent(decodeEvent(stored)); !reflect.DeepEqual(got, stored) {
			t.Errorf("%+v is stored again as %+v", stored, got)
		}
	}
}

func TestTheBeginningOfAStepHasItsTimeWhereTheReleaseReadsIt(t *testing.T) {
	stored := encodeEvent(&began{header: header{At: 7}, stepInfo: stepInfo{Step: "s", Kind: KindStep}})
	if stored.Began != 7 {
		t.Errorf("it is stored as %+v, want Began 7", stored)
	}
}

func FuzzStoredEvent(f *testing.F) {
	for _, stored := range releasedEvents() {
		data, _ := wire.CBOR.Append(nil, stored)
		f.Add(data)
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		var stored storedEvent
		_ = wire.CBOR.Decode(data, &stored) // any value will do
		once := encodeEvent(decodeEvent(stored))
		if twice := encodeEvent(decodeEvent(once)); !reflect.DeepEqual(once, twice) {
			t.Errorf("%+v is stored again as %+v", once, twice)
		}
	})
}
