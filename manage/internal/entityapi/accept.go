package entityapi

import (
	"net/http"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/internal/entities/builds"
	"github.com/troupe-go/troupe/manage/internal/web"
)

// AcceptFinding returns the endpoint that accepts a finding for which a save or a start is refused.
// It does not check that the finding exists, because the node that has reported it may have exited.
func AcceptFinding(n *troupe.Node) web.Endpoint {
	return func(r *http.Request) (any, error) {
		if n.Store() == nil {
			return nil, web.WithStatus(http.StatusNotFound, "This node has no store")
		}
		id := r.URL.Query().Get("id")
		if err := (builds.Store{DB: n.Store(), Cluster: n.Name()}).Accept(r.Context(), id); err != nil {
			return nil, err
		}
		wake.Sleep(r.Context(), builds.AcceptedWithin) // so that no node refuses a save after the response
		return web.Message("Finding " + id + " is accepted"), nil
	}
}
