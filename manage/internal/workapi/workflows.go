package workapi

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/manage/internal/report"
	"github.com/troupe-go/troupe/manage/internal/web"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/workflow"
)

// Workflows is the response to GET /workflows: those that the node has joined, and those that have
// unfinished runs although no member declares them.
type Workflows struct {
	Workflows []Workflow `json:"workflows"`
}

// A Workflow counts its runs in the whole cluster. A run with a step that is being retried counts as
// workflow.Failing, and not as running or waiting.
type Workflow struct {
	Name string                  `json:"name"`
	Runs map[workflow.Status]int `json:"runs"` // counting stops at MaxRunCount
	// Undeclared means that no member declares the workflow, so its unfinished runs cannot go on.
	Undeclared bool `json:"undeclared,omitempty"`
}

// MaxRunCount is the highest count in a [Workflow].
const MaxRunCount = driver.MaxPage

// Runs serves workflows and their runs.
type Runs struct {
	Node    *troupe.Node
	Reports *report.Service
}

// WithID returns an endpoint that refuses a request without ?id=.
func WithID(serve web.Endpoint) web.Endpoint {
	return func(r *http.Request) (any, error) {
		if r.URL.Query().Get("id") == "" {
			return nil, web.BadRequest("id is required")
		}
		return serve(r)
	}
}

// Failures returns the runs that have failed in the last day, counted by workflow, step and cause.
func (wr Runs) Failures(r *http.Request) (any, error) { return wr.Reports.Failures(r.Context()) }

// joined returns the workflow of the path, or nil if the node has not joined it. The path may have the
// name of the workflow, or that of its entity type.
func (wr Runs) joined(r *http.Request) *workflow.Manager {
	name := web.Wildcard(r, "name")
	return cmp.Or(report.ManagerOf(wr.Node, workflow.TypePrefix+name), report.ManagerOf(wr.Node, name))
}

// find returns the workflow in the path. If retired is true, that may be one that no member
// declares. The node then joins it, which changes the cluster, and so needs a token that may do
// that.
func (wr Runs) find(r *http.Request, retired bool) (*workflow.Manager, error) {
	m, name := wr.joined(r), web.Wildcard(r, "name")
	missing := fmt.Sprintf("This node has not joined a workflow %.80q", name)
	switch {
	case m != nil && !retired && slices.Contains(wr.Reports.Retired.Names(), m.Name()):
		return nil, web.WithStatus(http.StatusConflict, "This node does not declare workflow %q: deploy it again, or terminate or delete the run", m.Name())
	case m != nil:
		return m, nil
	case !retired || !web.AudienceOf(r).MayChange():
		return nil, web.WithStatus(http.StatusNotFound, "%s; if no member declares it any more, its runs can be listed, shown, terminated and deleted with the token", missing)
	}
	m, err := joinRetired(r.Context(), wr.Node, strings.TrimPrefix(name, workflow.TypePrefix))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", missing, err)
	}
	return m, nil
}
