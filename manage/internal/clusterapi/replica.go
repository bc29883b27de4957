package clusterapi

import (
	"net/http"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/manage/internal/web"
)

// replicatedDataJSON describes one node's copy of the replicated data.
type replicatedDataJSON struct {
	Count   int                  `json:"count"`
	Bytes   int64                `json:"bytes"`
	Waiting int                  `json:"waiting"` // reads and writes that wait for other nodes
	Drops   map[string]uint64    `json:"drops,omitempty"`
	Keys    []observe.ReplicaKey `json:"keys"`
	Next    string               `json:"next,omitempty"` // the value of after for the next page
}

// ReplicatedData returns the endpoint that lists a node's replicated keys, without their values.
func ReplicatedData(node *troupe.Node) web.Endpoint {
	return func(r *http.Request) (any, error) {
		limit, valid := web.LimitOf(r.URL.Query())
		if !valid {
			return nil, web.BadRequest("limit must be a number from 1 to 1000")
		}
		replica := observe.Of(node).Components.Replica()
		s := replica.Stats()
		doc := replicatedDataJSON{Count: s.Keys, Bytes: s.Bytes, Waiting: s.Waiting, Drops: s.Drops, Keys: []observe.ReplicaKey{}}
		if doc.Keys = append(doc.Keys, replica.Keys(r.URL.Query().Get("after"), limit+1)...); len(doc.Keys) > limit {
			doc.Keys, doc.Next = doc.Keys[:limit], doc.Keys[limit-1].Name
		}
		return doc, nil
	}
}
