package manage

import (
	"cmp"
	"fmt"
	"net/http"
	"strconv"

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

const maxKeysPage = 1000

func routeReplicatedData(n node) target {
	node, ok := n.(*troupe.Node)
	if !ok {
		return target{}
	}
	return target{read: func(w http.ResponseWriter, r *http.Request) {
		limit, err := strconv.Atoi(cmp.Or(r.URL.Query().Get("limit"), "100"))
		if err != nil || limit < 1 || limit > maxKeysPage {
			writeMessage(w, http.StatusBadRequest, fmt.Sprintf("limit must be a number from 1 to %d", maxKeysPage))
			return
		}
		s := replica.StatsOf(node)
		doc := ReplicatedData{Count: s.Keys, Bytes: s.Bytes, Waiting: s.Waiting, Drops: s.Drops, Keys: []replica.KeyInfo{}}
		if doc.Keys = append(doc.Keys, replica.Keys(node, r.URL.Query().Get("after"), limit+1)...); len(doc.Keys) > limit {
			doc.Keys, doc.Next = doc.Keys[:limit], doc.Keys[limit-1].Name
		}
		writeJSON(w, http.StatusOK, doc)
	}}
}

func replicationWaits(n node) []troupe.Wait {
	if node, ok := n.(*troupe.Node); ok {
		return replica.Waits(node)
	}
	return nil
}
