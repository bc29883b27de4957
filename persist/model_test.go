package persist

import (
	"strings"
	"testing"
)

type (
	tally struct{ Sum int }
	added struct{ N int }
)

func (s *tally) apply(event any) { s.Sum += event.(added).N }

func eventSourced(o Options) Model[tally] {
	o.Formats = append(o.Formats, Event[added]("added"))
	return Model[tally]{Name: "tally", Apply: (*tally).apply, Options: o}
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
		if _, err := m.Schema(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want an error with %q", err, want)
		}
	}
}
