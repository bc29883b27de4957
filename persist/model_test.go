package persist

import (
	"errors"
	"reflect"
	"strings"
	"testing"

	"github.com/troupe-go/troupe/internal/erased"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/wire"
)

type (
	tally    struct{ Sum int }
	oldTally struct{ Total int }
	added    struct{ N int }
)

func (s *tally) apply(event any) { s.Sum += event.(added).N }

func eventSourced(o Options) Model[tally] {
	o.Formats = append(o.Formats, Event[added]("added"))
	return Model[tally]{Name: "tally", Apply: (*tally).apply, Options: o}
}

func compiled[S any](t *testing.T, m Model[S]) *model[S] {
	t.Helper()
	c, err := m.compile()
	if err != nil {
		t.Fatal(err)
	}
	c.dropped = func(string, []string) {}
	return c
}

func recordOf(t *testing.T, seq int64, name string, value any) store.Record {
	t.Helper()
	data, err := wire.CBOR.Append(nil, value)
	if err != nil {
		t.Fatal(err)
	}
	return newRecord(seq, name, data)
}

func TestInvalidModelsAreRefused(t *testing.T) {
	for want, m := range map[string]Model[tally]{
		"both Apply and events":           {Apply: (*tally).apply},
		"zero Format":                     eventSourced(Options{Formats: []Format{{}}}),
		`name "added" is declared twice`:  eventSourced(Options{Formats: []Format{Event[int]("added")}}),
		`name "state" is declared twice`:  eventSourced(Options{Formats: []Format{Event[int]("state")}}),
		"persist.added is declared twice": eventSourced(Options{Formats: []Format{Event[added]("other")}}),
		"neither a declared event":        eventSourced(Options{Formats: []Format{Upcast("old", func(int) string { return "" })}}),
		"must not be negative":            eventSourced(Options{KeyTTL: -1}),
		"requires snapshots":              eventSourced(Options{KeepEvents: 1, SnapshotEvery: -1}),
	} {
		if _, err := m.compile(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want an error with %q", err, want)
		}
	}
}

func TestAStateWithAnUnknownFieldIsTrustedOnlyIfNoReplayCanDoBetter(t *testing.T) {
	type wider struct{ Sum, Extra int }
	for _, c := range []struct {
		name  string
		model Model[tally]
		state wider
		err   error
	}{
		{"stored", Model[tally]{}, wider{5, 1}, nil},
		{"all events kept, field unset", eventSourced(Options{}), wider{5, 0}, wire.ErrUnknownFields},
		{"events deleted, field unset", eventSourced(Options{KeepEvents: 1}), wider{5, 0}, nil},
		{"events deleted, field set", eventSourced(Options{KeepEvents: 1}), wider{5, 1}, wire.ErrUnknownFields},
	} {
		got, err := compiled(t, c.model).decodeState(recordOf(t, 1, "state", c.state))
		if !errors.Is(err, c.err) || err == nil && got.Sum != 5 {
			t.Errorf("%s: got %v, %v; want the sum 5 or the error %v", c.name, got, err, c.err)
		}
	}
}

func TestABoxedModelReadsWhatAPlainOneDoes(t *testing.T) {
	options := Options{Formats: []Format{Upcast("old", func(o oldTally) tally { return tally{o.Total} })}}
	plain := compiled(t, Model[tally]{Options: options})
	options.Codec = erased.BoxCodec{Content: erased.TypeFor[tally]()}
	boxed := compiled(t, Model[erased.Box]{Options: options})
	if got, want := boxed.declaration(), plain.declaration(); !reflect.DeepEqual(got, want) {
		t.Errorf("the boxed model declares %+v, want %+v", got, want)
	}
	for _, c := range []struct {
		record store.Record
		want   any
	}{
		{recordOf(t, 1, "state", tally{5}), tally{5}},
		{recordOf(t, 1, "old", oldTally{6}), tally{6}},
		{newRecord(1, tombstone, nil), Deleted{}},
	} {
		for kind, decode := range map[string]func(store.Record) (any, error){"plain": plain.decodeChange, "boxed": boxed.decodeChange} {
			if got, err := decode(c.record); got != c.want || err != nil {
				t.Errorf("%s model, record %q: got %#v, %v; want %#v", kind, c.record.Name, got, err, c.want)
			}
		}
	}
}

func TestReplayStopsAtTheFirstBadEvent(t *testing.T) {
	moved := recordOf(t, 3, "added", added{1})
	moved.Seq = 2
	for want, second := range map[string]store.Record{
		"gap in the journal": recordOf(t, 3, "added", added{1}),
		"checksum mismatch":  moved,
		"unknown event":      recordOf(t, 2, "removed", added{1}),
		"cannot be decoded":  recordOf(t, 2, "added", "text"),
	} {
		r := recovery[tally]{model: compiled(t, eventSourced(Options{}))}
		err := r.apply([]store.Record{recordOf(t, 1, "added", added{7}), second})
		if err == nil || !strings.Contains(err.Error(), want) || r.seq != 1 || r.state.Sum != 7 {
			t.Errorf("got %v at event %d with %v; want %q after the first event alone", err, r.seq, r.state, want)
		}
	}
}
