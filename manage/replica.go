package manage

import (
	"net/http"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/replica"
)

// ReplicatedData describes one node's copy of the replicated data.
type ReplicatedData struct {
	Count   int               `json:"count"`
	Bytes   int64             `json:"bytes"`
	Waiting int               `json:"waiting"` // reads and writes that wait for other nodes
	Drops   map[string]uint64 `json:"drops,omitempty"`
	Keys    []replica.KeyInfo `json:"keys"`
	Next    string            `json:"next,omitempty"` // the value of after for the next page
}

func routeReplicatedData(node *troupe.Node) target {
	return reading(func(r *http.Request) (any, error) {
		limit, valid := limitOf(r.URL.Query())
		if !valid {
			return nil, badRequest("limit must be a number from 1 to 1000")
		}
		s := replica.StatsOf(node)
		doc := ReplicatedData{Count: s.Keys, Bytes: s.Bytes, Waiting: s.Waiting, Drops: s.Drops, Keys: []replica.KeyInfo{}}
		if doc.Keys = append(doc.Keys, replica.Keys(node, r.URL.Query().Get("after"), limit+1)...); len(doc.Keys) > limit {
			doc.Keys, doc.Next = doc.Keys[:limit], doc.Keys[limit-1].Name
		}
		return doc, nil
	})
}
