package manage

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/entities/engine"
	"github.com/troupe-go/troupe/store"
)

// EntityIDs is the response to GET /entities: a page of a type's stored, undeleted entities.
type EntityIDs struct {
	// IDs are exact. One that is empty, starts with a quote or is not printable is a Go string literal.
	IDs []string `json:"ids"`
	// Next is the value of ?after= for the next page. A page without IDs may have one.
	Next string `json:"next,omitempty"`
}

type entitiesRoute struct {
	node  *troupe.Node
	guard guard
}

func (e entitiesRoute) serve(w http.ResponseWriter, r *http.Request) {
	if !e.guard.admitsToData(w, r) {
		return
	}
	q := r.URL.Query()
	limit, err := strconv.Atoi(cmp.Or(q.Get("limit"), "100"))
	if q.Get("type") == "" || err != nil || limit < 1 || limit > store.MaxPage {
		writeMessage(w, http.StatusBadRequest, "type is required, and limit must be from 1 to 1000")
		return
	}
	ctx, cancel := context.WithTimeout(r.Context(), changeWithin)
	defer cancel()
	switch ids, next, err := e.list(ctx, q, limit); {
	case errors.Is(err, store.ErrNoListing):
		writeMessage(w, http.StatusNotFound, err.Error())
	case errors.Is(err, store.ErrBadArgument):
		writeMessage(w, http.StatusBadRequest, err.Error())
	case err != nil:
		writeMessage(w, http.StatusServiceUnavailable, err.Error())
	default:
		page := struct {
			EntityIDs
			QueryIDs []string `json:"queryIds,omitempty"` // the IDs, escaped for ?id=
		}{EntityIDs{make([]string, len(ids)), next}, make([]string, len(ids))}
		for i, id := range ids {
			page.IDs[i], page.QueryIDs[i] = exactText(id), url.QueryEscape(id)
		}
		writeJSON(w, http.StatusOK, page)
	}
}

func (e entitiesRoute) list(ctx context.Context, q url.Values, limit int) (ids []string, next string, err error) {
	ring, size := store.Ring{Cluster: e.node.Name(), Type: q.Get("type")}, 0
	if q.Get("prefix") == "" {
		return store.ListIDs(ctx, e.node.Store(), ring, q.Get("after"), limit)
	}
	err = engine.ScanIDs(ctx, e.node.Store(), ring, q.Get("prefix"), q.Get("after"), func(id string, _ error) bool {
		if len(ids) == limit || size > store.PageBytes {
			next = store.EntityKey(ids[len(ids)-1])
			return false
		}
		ids, size = append(ids, id), size+len(id)
		return true
	})
	return ids, next, err
}

// exactText returns an ID in a form that JSON and terminals keep, and that no other ID has.
func exactText(id string) string {
	if id == "" || id[0] == '"' || !utf8.ValidString(id) || strings.ContainsFunc(id, func(r rune) bool { return !strconv.IsPrint(r) }) {
		return strconv.Quote(id)
	}
	return id
}
