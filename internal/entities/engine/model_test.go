package engine

import (
	"errors"
	"reflect"
	"strings"
	"testing"

	"github.com/troupe-go/troupe/internal/basics/erased"
	"github.com/troupe-go/troupe/internal/basics/structure"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/wire"
)

type (
	tally    struct{ Sum int }
	oldTally struct{ Total int }
	added    struct{ N int }
)

func eventSourced(o Options) Model {
	o.Formats = append(o.Formats, formatOf("added", nil, func(e added) added { return e }))
	return Model{Name: "tally", Apply: func(s, event any) { s.(*tally).Sum += event.(added).N }, Options: o}
}

func compiled(t *testing.T, m Model) *model {
	t.Helper()
	m.State = erased.TypeFor[tally]()
	c, err := m.compile()
	if err != nil {
		t.Fatal(err)
	}
	c.dropped = func(string, []string, []structure.SkippedValue) {}
	return c
}

func recordOf(t *testing.T, seq int64, name string, value any) driver.Record {
	t.Helper()
	data, err := wire.CBOR.Append(nil, value)
	if err != nil {
		t.Fatal(err)
	}
	return newRecord(seq, name, data)
}

func TestAStateWithAnUnknownFieldIsTrustedOnlyIfNoReplayCanDoBetter(t *testing.T) {
	type wider struct{ Sum, Extra int }
	for _, c := range []struct {
		name  string
		model Model
		state wider
		err   error
	}{
		{"stored", Model{}, wider{5, 1}, nil},
		{"all events kept, field unset", eventSourced(Options{}), wider{5, 0}, wire.ErrUnknownFields},
		{"events deleted, field unset", eventSourced(Options{KeepEvents: 1}), wider{5, 0}, nil},
		{"events deleted, field set", eventSourced(Options{KeepEvents: 1}), wider{5, 1}, wire.ErrUnknownFields},
	} {
		got, err := compiled(t, c.model).decodeState(recordOf(t, 1, "state", c.state))
		if !errors.Is(err, c.err) || err == nil && got.(*tally).Sum != 5 {
			t.Errorf("%s: got %v, %v; want the sum 5 or the error %v", c.name, got, err, c.err)
		}
	}
}

func TestAChangeIsAStateOrADeletion(t *testing.T) {
	m := compiled(t, Model{Options: Options{Formats: []Format{formatOf("old", nil, func(o oldTally) tally { return tally{o.Total} })}}})
	for want, record := range map[any]driver.Record{
		tally{5}: recordOf(t, 1, "state", tally{5}), tally{6}: recordOf(t, 1, "old", oldTally{6}), Deleted{}: newRecord(1, tombstone, nil),
	} {
		if got, err := m.decodeChange(record); got != want || err != nil {
			t.Errorf("record %q: got %#v, %v; want %#v", record.Name, got, err, want)
		}
	}
}

// formatOf is persist.Event if the types are equal, and otherwise persist.Upcast.
func formatOf[Old, New any](name string, c wire.Codec, convert func(Old) New) Format {
	v, err := wire.NewValue[Old](name, c)
	e := Encoding{Name: name, Fields: v.Fields, Decode: func(data []byte) (any, []string, error) {
		old, _, err := v.Decode(data)
		return convert(old), nil, err
	}}
	if reflect.TypeFor[Old]() == reflect.TypeFor[New]() {
		e.Encode = func(event any) ([]byte, error) { return v.Append(nil, new(event.(Old))) }
	}
	return NewFormat(name, reflect.TypeFor[New](), func(wire.Codec) (Encoding, error) { return e, err })
}

func TestReplayStopsAtTheFirstBadEvent(t *testing.T) {
	moved := recordOf(t, 3, "added", added{1})
	moved.Seq = 2
	for want, second := range map[string]driver.Record{
		"gap in the journal": recordOf(t, 3, "added", added{1}),
		"checksum mismatch":  moved,
		"unknown event":      recordOf(t, 2, "removed", added{1}),
		"cannot be decoded":  recordOf(t, 2, "added", "text"),
	} {
		r := newRecovery(compiled(t, eventSourced(Options{})))
		err := r.apply([]driver.Record{recordOf(t, 1, "added", added{7}), second})
		if err == nil || !strings.Contains(err.Error(), want) || r.seq != 1 || r.state.(*tally).Sum != 7 {
			t.Errorf("got %v at event %d with %v; want %q after the first event alone", err, r.seq, r.state, want)
		}
	}
}
