package entityapi

import (
	"context"
	"net/http"
	"net/url"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/entities/engine"
	"github.com/troupe-go/troupe/internal/operations/adminjson"
	"github.com/troupe-go/troupe/internal/storage/paging"
	"github.com/troupe-go/troupe/manage/internal/display"
	"github.com/troupe-go/troupe/manage/internal/web"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

// Entities serves the IDs that are stored for a type.
type Entities struct{ Node *troupe.Node }

// List returns a page of IDs, each in a form for people and in one for a query.
func (e Entities) List(r *http.Request) (any, error) {
	q := r.URL.Query()
	limit, valid := web.LimitOf(q)
	if q.Get("type") == "" || !valid {
		return nil, web.BadRequest("type is required, and limit must be from 1 to 1000")
	}
	ids, next, err := e.page(r.Context(), q, limit)
	page := struct {
		adminjson.EntityIDs
		QueryIDs []string `json:"queryIds,omitempty"` // the IDs, escaped for ?id=
	}{adminjson.EntityIDs{IDs: make([]string, len(ids)), Next: next}, make([]string, len(ids))}
	for i, id := range ids {
		page.IDs[i], page.QueryIDs[i] = display.ExactText(id), url.QueryEscape(id)
	}
	return page, err
}

// page reads the IDs after ?after= that begin with ?prefix=. A page is bounded in bytes too,
// because IDs can be long.
func (e Entities) page(ctx context.Context, q url.Values, limit int) (ids []string, next string, err error) {
	if e.Node.Store() == nil {
		return nil, "", engine.ErrNoJournal
	}
	ring, size := driver.TypeID{Cluster: e.Node.Name(), Type: q.Get("type")}, 0
	if q.Get("prefix") == "" {
		return paging.ListIDs(ctx, e.Node.Store(), ring, q.Get("after"), limit)
	}
	err = engine.ScanIDs(ctx, e.Node.Store(), ring, q.Get("prefix"), q.Get("after"), func(id string, _ error) bool {
		if len(ids) == limit || size > driver.PageBytes {
			next = store.EntityKey(ids[len(ids)-1])
			return false
		}
		ids, size = append(ids, id), size+len(id)
		return true
	})
	return ids, next, err
}
