package entityapi

import (
	"context"
	"net/http"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/operations/adminjson"
	"github.com/troupe-go/troupe/manage/internal/display"
	"github.com/troupe-go/troupe/manage/internal/web"
	"github.com/troupe-go/troupe/store/driver"
)

// Journal serves the stored records of an entity, without decoding them into the application's
// types.
type Journal struct{ Node *troupe.Node }

// Read returns a page of the entity's events after ?after=.
func (j Journal) Read(r *http.Request) (any, error) {
	q := r.URL.Query()
	after, limit, err := web.PageOf(q)
	if err != nil || q.Get("type") == "" || !q.Has("id") {
		return nil, web.WithStatus(http.StatusBadRequest, "Use ?type=TYPE&id=ID; after must be a sequence number, and limit from 1 to 1000")
	}
	doc, err := newStoredReader(j.Node, q.Get("type"), q.Get("id")).journal(r.Context(), driver.Query{After: after, Limit: limit})
	if err == nil && doc.Head == 0 {
		return nil, web.WithStatus(http.StatusNotFound, "Nothing is stored for %.80q of type %.80q", q.Get("id"), q.Get("type"))
	}
	return doc, err
}

// journal reads a page of events. The first page also has the snapshot, and a later one counts the
// pruned events before it.
func (s storedReader) journal(ctx context.Context, q driver.Query) (adminjson.Journal, error) {
	doc := adminjson.Journal{Events: []adminjson.JournalRecord{}}
	found, err := s.load(ctx, q)
	if err != nil {
		return doc, err
	}
	for _, e := range found.Events {
		doc.Events, doc.Next = append(doc.Events, display.RecordOf(e)), e.Seq
	}
	if doc.Head = found.Head; doc.Next >= doc.Head {
		doc.Next = 0
	}
	if q.After > 0 {
		doc.Missing = max(0, doc.Head-q.After)
		if len(doc.Events) > 0 {
			doc.Missing = doc.Events[0].Seq - q.After - 1
		}
		return doc, nil
	}
	// A query with a snapshot skips the events before it, so this is a second one.
	found, err = s.load(ctx, driver.Query{Limit: 1, Snapshot: true})
	if err == nil && found.Snapshot.Seq > 0 {
		doc.Snapshot = new(display.RecordOf(found.Snapshot.Record))
	}
	return doc, err
}
