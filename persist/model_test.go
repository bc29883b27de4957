package persist_test

import (
	"strings"
	"testing"

	"github.com/troupe-go/troupe/persist"
)

type (
	tally struct{ Sum int }
	added struct{ N int }
)

func (s *tally) apply(event any) { s.Sum += event.(added).N }

func eventSourced(o persist.Options) persist.Model[tally] {
	o.Formats = append(o.Formats, persist.Event[added]("added"))
	return persist.Model[tally]{Name: "tally", Apply: (*tally).apply, Options: o}
}

func TestInvalidModelsAreRefused(t *testing.T) {
	for want, m := range map[string]persist.Model[tally]{
		"both Apply and events":                {Apply: (*tally).apply},
		"zero Format":                          eventSourced(persist.Options{Formats: []persist.Format{{}}}),
		`name "added" is declared twice`:       eventSourced(persist.Options{Formats: []persist.Format{persist.Event[int]("added")}}),
		`name "state" is declared twice`:       eventSourced(persist.Options{Formats: []persist.Format{persist.Event[int]("state")}}),
		"persist_test.added is declared twice": eventSourced(persist.Options{Formats: []persist.Format{persist.Event[added]("other")}}),
		"neither a declared event":             eventSourced(persist.Options{Formats: []persist.Format{persist.Upcast("old", func(int) string { return "" })}}),
		"must not be negative":                 eventSourced(persist.Options{KeyTTL: -1}),
		"requires snapshots":                   eventSourced(persist.Options{KeepEvents: 1, SnapshotEvery: -1}),
	} {
		if _, err := m.Schema(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want an error with %q", err, want)
		}
	}
}
