package clusterapi

import (
	"cmp"
	"net/http"
	"time"

	"github.com/troupe-go/troupe/internal/entities/shardhook"
	"github.com/troupe-go/troupe/internal/operations/adminjson"
	"github.com/troupe-go/troupe/manage/internal/web"
)

// slowEntitiesJSON lists the local entities of a type with a long-running handler.
type slowEntitiesJSON struct {
	Count   int                    `json:"count"`   // also of those that are not listed
	Slowest []adminjson.SlowEntity `json:"slowest"` // at most 100, longest first
}

// SlowEntities lists this node's entities of the type in the path that have been busy for longer
// than ?over=.
func (a *API) SlowEntities(r *http.Request) (any, error) {
	over, err := time.ParseDuration(cmp.Or(r.URL.Query().Get("over"), shardhook.SlowAfter().String()))
	if err != nil || over < 0 {
		return nil, web.BadRequest("over must be a time with its unit, such as 500ms or 10s")
	}
	region, err := a.Region(web.Wildcard(r, "type"))
	if err != nil {
		return nil, err
	}
	slowest, count := region.Slow(over)
	doc := slowEntitiesJSON{Count: count, Slowest: []adminjson.SlowEntity{}}
	for _, e := range slowest {
		doc.Slowest = append(doc.Slowest, adminjson.SlowEntity{ID: e.ID, Shard: e.Shard, Message: e.Message, Since: e.Since.UTC()})
	}
	return doc, nil
}
