package manage

import (
	"net/http"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/internal/entities/builds"
)

// acceptFinding serves PUT /findings/accepted. It does not ask whether the finding exists, because the node that has
// reported it may have exited.
func acceptFinding(n *troupe.Node) endpoint {
	return func(r *http.Request) (any, error) {
		if n.Store() == nil {
			return nil, withStatus(http.StatusNotFound, "This node has no store")
		}
		id := r.URL.Query().Get("id")
		if err := (builds.Store{DB: n.Store(), Cluster: n.Name()}).Accept(r.Context(), id); err != nil {
			return nil, err
		}
		wake.Sleep(r.Context(), builds.AcceptedWithin) // so that no node refuses a save after the response
		return messageBody{"Finding " + id + " is accepted"}, nil
	}
}
