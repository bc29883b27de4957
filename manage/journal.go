package manage

import (
	"context"
	"encoding/json"
	"fmt"
	"math"
	"math/big"
	"net/http"

	"github.com/fxamacker/cbor/v2"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/operations/adminjson"
	"github.com/troupe-go/troupe/store/driver"
)

type journalRoute struct{ node *troupe.Node }

// admitsToData is admits for a route that shows stored data, which always needs a token.
func (g guard) admitsToData(w http.ResponseWriter, r *http.Request) bool {
	if !g.open() {
		writeMessage(w, http.StatusForbidden, "Stored data needs a token, and this node has none")
		return false
	}
	return g.admits(w, r)
}

func (j journalRoute) serve(r *http.Request) (any, error) {
	q := r.URL.Query()
	after, limit, err := pageOf(q)
	if err != nil || q.Get("type") == "" || !q.Has("id") {
		return nil, withStatus(http.StatusBadRequest, "Use ?type=TYPE&id=ID; after must be a sequence number, and limit from 1 to 1000")
	}
	doc, err := newStoredReader(j.node, q.Get("type"), q.Get("id")).journal(r.Context(), driver.Query{After: after, Limit: limit})
	if err == nil && doc.Head == 0 {
		return nil, withStatus(http.StatusNotFound, "Nothing is stored for %.80q of type %.80q", q.Get("id"), q.Get("type"))
	}
	return doc, err
}

func (s storedReader) journal(ctx context.Context, q driver.Query) (adminjson.Journal, error) {
	doc := adminjson.Journal{Events: []adminjson.JournalRecord{}}
	found, err := s.load(ctx, q)
	if err != nil {
		return doc, err
	}
	for _, e := range found.Events {
		doc.Events, doc.Next = append(doc.Events, recordOf(e)), e.Seq
	}
	if doc.Head = found.Head; doc.Next >= doc.Head {
		doc.Next = 0
	}
	if q.After > 0 {
		if doc.Missing = max(0, doc.Head-q.After); len(doc.Events) > 0 {
			doc.Missing = doc.Events[0].Seq - q.After - 1
		}
		return doc, nil
	}
	// A query with a snapshot skips the events before it, so this is a second one.
	found, err = s.load(ctx, driver.Query{Limit: 1, Snapshot: true})
	if err == nil && found.Snapshot.Seq > 0 {
		doc.Snapshot = new(recordOf(found.Snapshot.Record))
	}
	return doc, err
}

func recordOf(r driver.Record) adminjson.JournalRecord {
	doc := adminjson.JournalRecord{Seq: r.Seq, Name: r.Name}
	var value any
	switch isJSON, isCBOR := json.Valid(r.Data), cbor.Unmarshal(r.Data, &value) == nil; {
	case isJSON && !isCBOR:
		doc.Data = r.Data
	case isCBOR && !isJSON:
		doc.Data, _ = marshal(jsonValue(value)) // nil if it fails
	}
	if doc.Data == nil {
		doc.Raw = r.Data
	}
	return doc
}

// jsonValue converts the parts of a decoded CBOR value that JSON lacks.
func jsonValue(v any) any {
	switch v := v.(type) {
	case map[any]any:
		object := make(map[string]any, len(v))
		for key, value := range v {
			if raw, ok := key.(cbor.ByteString); ok {
				key = fmt.Sprintf("%x", string(raw))
			}
			object[fmt.Sprint(key)] = jsonValue(value)
		}
		return object
	case []any:
		for i := range v {
			v[i] = jsonValue(v[i])
		}
	case cbor.Tag:
		return map[string]any{"tag": v.Number, "value": jsonValue(v.Content)}
	case big.Int:
		return &v
	case float64:
		if math.IsNaN(v) || math.IsInf(v, 0) {
			return fmt.Sprint(v)
		}
	}
	return v
}
