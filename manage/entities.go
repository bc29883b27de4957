package manage

import (
	"context"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/entities/engine"
	"github.com/troupe-go/troupe/internal/operations/adminjson"
	"github.com/troupe-go/troupe/internal/storage/paging"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

type entitiesRoute struct{ node *troupe.Node }

func (e entitiesRoute) serve(r *http.Request) (any, error) {
	q := r.URL.Query()
	limit, valid := limitOf(q)
	if q.Get("type") == "" || !valid {
		return nil, badRequest("type is required, and limit must be from 1 to 1000")
	}
	ids, next, err := e.list(r.Context(), q, limit)
	page := struct {
		adminjson.EntityIDs
		QueryIDs []string `json:"queryIds,omitempty"` // the IDs, escaped for ?id=
	}{adminjson.EntityIDs{IDs: make([]string, len(ids)), Next: next}, make([]string, len(ids))}
	for i, id := range ids {
		page.IDs[i], page.QueryIDs[i] = exactText(id), url.QueryEscape(id)
	}
	return page, err
}

func (e entitiesRoute) list(ctx context.Context, q url.Values, limit int) (ids []string, next string, err error) {
	if e.node.Store() == nil {
		return nil, "", engine.ErrNoJournal
	}
	ring, size := driver.TypeID{Cluster: e.node.Name(), Type: q.Get("type")}, 0
	if q.Get("prefix") == "" {
		return paging.ListIDs(ctx, e.node.Store(), ring, q.Get("after"), limit)
	}
	err = engine.ScanIDs(ctx, e.node.Store(), ring, q.Get("prefix"), q.Get("after"), func(id string, _ error) bool {
		if len(ids) == limit || size > driver.PageBytes {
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
