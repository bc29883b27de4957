package listing

import (
	"cmp"
	"context"

	"github.com/troupe-go/troupe/internal/basics/sorting"
	"github.com/troupe-go/troupe/internal/entities/engine"
	"github.com/troupe-go/troupe/internal/storage/markertime"
	"github.com/troupe-go/troupe/internal/workflows/runlog"
	"github.com/troupe-go/troupe/store/driver"
)

// The names of a run's markers. They are stored.
const (
	StatusMarker  = "status"
	FailingMarker = "failing"
)

// maxLookups is the most runs whose markers are read one by one. One page of a status has four times as many.
const maxLookups = 250

// lookUp returns the markers of the runs with a prefix, by status and in the order of their cursors. It returns nil
// if they are too many.
func lookUp(ctx context.Context, l Listing, prefix string) (map[runlog.Status][]Entry, error) {
	db := l.node.Store()
	if prefix == "" {
		return nil, nil
	}
	ring := driver.TypeID{Cluster: l.node.Name(), Type: l.typ}
	var ids []string
	err := engine.ScanIDs(ctx, l.node.Store(), ring, prefix, "", func(id string, _ error) bool {
		ids = append(ids, id)
		return len(ids) <= maxLookups
	})
	if len(ids) > maxLookups {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	var markers []driver.Message
	for _, id := range ids {
		found, err := markersOf(ctx, db, ring, id)
		if err != nil {
			return nil, err
		}
		markers = append(markers, found...)
	}
	sorting.Func(markers, func(a, b driver.Message) int { return cmp.Compare(a.ID, b.ID) })
	byStatus := map[runlog.Status][]Entry{}
	for _, m := range markers {
		if i := markertime.KindAt(l.typ, m.Due); i >= markertime.InProgress && i <= markertime.Failing {
			status := runlog.Markers[i]
			byStatus[status] = append(byStatus[status], entryOf(m, status))
		}
	}
	return byStatus, nil
}

// markersOf returns a run's markers, and perhaps another of its reminders. Postponed signals sort between the markers.
func markersOf(ctx context.Context, db driver.Inbox, ring driver.TypeID, id string) ([]driver.Message, error) {
	first, err := db.Reminders(ctx, ring, id, FailingMarker, 1)
	if err != nil || len(first) == 0 || first[0].Reminder >= StatusMarker {
		return first, err
	}
	second, err := db.Reminders(ctx, ring, id, StatusMarker, 1)
	return append(first, second...), err
}
