package runlog

import (
	"math/rand/v2"
	"reflect"
	"testing"

	"github.com/troupe-go/troupe/wire"
)

// releasedEvents has each kind with all the fields that release 0.4.0 stores in it.
func releasedEvents() []StoredEvent {
	x := []byte("x")
	start := StoredEvent{
		Kind: "started", Data: x, Began: 2, Due: 3, Number: 4, Undo: true, Metadata: "m", Token: 5, Node: 6, Turn: 7, Digest: x, Caller: x, Empties: x,
	}
	next := start
	next.Kind = "continued"
	return []StoredEvent{
		start, next,
		{Kind: "signalled", Name: "n", Type: "t", Data: x, Token: 2},
		{Kind: "cancelled", Error: x},
		{Kind: "failing", Error: x},
		{Kind: "stalled", Status: StatusStalled, Error: x, Clean: true},
		{Kind: "retried"},
		{Kind: "finished", Status: StatusFailed, Data: x, Error: x},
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
		{Kind: "retrying", Step: "s", StepKind: KindStep, Token: 1, Began: 2, Number: 3, Due: 4, Error: x, Clean: true, Status: StatusStalled},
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
		if got := Encode(Decode(stored)); !reflect.DeepEqual(got, stored) {
			t.Errorf("%+v is stored again as %+v", stored, got)
		}
	}
}

func TestTheBeginningOfAStepHasItsTimeWhereTheReleaseReadsIt(t *testing.T) {
	stored := Encode(&Began{Header: Header{At: 7}, StepInfo: StepInfo{Step: "s", Kind: KindStep}})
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
		var stored StoredEvent
		_ = wire.CBOR.Decode(data, &stored) // any value will do
		once := Encode(Decode(stored))
		if twice := Encode(Decode(once)); !reflect.DeepEqual(once, twice) {
			t.Errorf("%+v is stored again as %+v", once, twice)
		}
	})
}

// randomStored sets each field, also one that is added later, to nothing, to something empty or to arbitrary bytes.
func randomStored(t *testing.T, random *rand.Rand) (s StoredEvent, buffers [][]byte) {
	for field, value := range reflect.ValueOf(&s).Elem().Fields() {
		text := []string{"", "text", "\xff\x00"}[random.IntN(3)]
		switch {
		case random.IntN(3) == 0:
		case value.CanInt():
			value.SetInt(int64(random.Uint64()))
		case value.CanUint():
			value.SetUint(random.Uint64())
		case value.Kind() == reflect.Bool:
			value.SetBool(true)
		case value.Kind() == reflect.String:
			value.SetString(text)
		case field.Type == reflect.TypeFor[[]byte]():
			value.SetBytes([]byte(text))
			buffers = append(buffers, value.Bytes())
		case field.Type == reflect.TypeFor[*[]byte]():
			value.Set(reflect.ValueOf(new([]byte(text))))
		default:
			t.Fatalf("detach does not know the type of %s", field.Name)
		}
	}
	return s, buffers
}

func TestDetachedEventEqualsItsDecodedForm(t *testing.T) {
	codec, err := wire.NewValue[StoredEvent]("event", nil)
	if err != nil {
		t.Fatal(err)
	}
	random := rand.New(rand.NewPCG(1, 2))
	for range 1000 {
		event, buffers := randomStored(t, random)
		data, err := codec.Append(nil, &event)
		if err != nil {
			t.Fatal(err)
		}
		event.Detach()
		for _, b := range buffers {
			clear(b)
		}
		decoded, _, err := codec.Decode(data)
		if err != nil || !reflect.DeepEqual(event, decoded) {
			t.Fatalf("detached: %#v\ndecoded: %#v, %v", event, decoded, err)
		}
	}
}
