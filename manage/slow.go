package manage

import (
	"cmp"
	"net/http"
	"time"

	"github.com/troupe-go/troupe/internal/entities/shardhook"
	"github.com/troupe-go/troupe/internal/operations/adminjson"
)

// slowEntitiesJSON lists the local entities of a type with a long-running handler.
type slowEntitiesJSON struct {
	Count   int                    `json:"count"`   // also of those that are not listed
	Slowest []adminjson.SlowEntity `json:"slowest"` // at most 100, longest first
}

func (h *handler) slowEntities(r *http.Request, typeName string) (any, error) {
	over, err := time.ParseDuration(cmp.Or(r.URL.Query().Get("over"), shardhook.SlowAfter().String()))
	if err != nil || over < 0 {
		return nil, badRequest("over must be a time with its unit, such as 500ms or 10s")
	}
	region, err := h.region(typeName)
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
