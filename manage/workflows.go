package manage

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/operations/adminjson"
	"github.com/troupe-go/troupe/internal/workflows/listing"
	"github.com/troupe-go/troupe/internal/workflows/runentity"
	"github.com/troupe-go/troupe/internal/workflows/runlog"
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

// workflowRoutes serves the workflows of a node, or one of them.
type workflowRoutes struct {
	node  *troupe.Node
	guard guard
	name  string // as in the path; it may have workflow.TypePrefix
}

// routeWorkflows finds the target of what follows /workflows/ in a path.
func routeWorkflows(n *troupe.Node, g guard, rest string) target {
	name, sub, _ := strings.Cut(rest, "/")
	routes := workflowRoutes{n, g, unescape(name)}
	withID := func(serve endpoint) endpoint {
		return func(r *http.Request) (any, error) {
			if r.URL.Query().Get("id") == "" {
				return nil, badRequest("id is required")
			}
			return serve(r)
		}
	}
	switch {
	case rest == "":
		return reading(routes.count)
	case sub == "":
		return reading(routes.list)
	case sub == "runs":
		return reading(routes.search)
	case sub == "items":
		return reading(withID(routes.showItems)).behind(ifSent(g.admitsToData)).on(http.MethodPut, withID(withForm(routes.changeItems)))
	case sub == "run":
		return reading(withID(routes.show)).behind(ifSent(g.admitsToData)).on(http.MethodPut, withID(routes.change))
	}
	return target{}
}

// joined returns the workflow of the path, or nil if the node has not joined it.
func (wr workflowRoutes) joined() *workflow.Manager {
	return cmp.Or(managerOf(wr.node, workflow.TypePrefix+wr.name), managerOf(wr.node, wr.name))
}

// find returns the workflow of the path. If retired is set, that may be one that no member declares, which a request
// with the full token has the node join.
func (wr workflowRoutes) find(r *http.Request, retired bool) (*workflow.Manager, error) {
	m := wr.joined()
	missing := fmt.Sprintf("This node has not joined a workflow %.80q", wr.name)
	switch {
	case m != nil && !retired && slices.Contains(retiredOf(wr.node).list(), m.Name()):
		return nil, withStatus(http.StatusConflict, "This node does not declare workflow %q: deploy it again, or terminate or delete the run", m.Name())
	case m != nil:
		return m, nil
	case !retired || !wr.guard.valid(r) || wr.guard.onlyReads(r):
		return nil, withStatus(http.StatusNotFound, "%s; if no member declares it any more, its runs can be listed, shown, terminated and deleted with the token", missing)
	}
	m, err := retiredOf(wr.node).join(r.Context(), strings.TrimPrefix(wr.name, workflow.TypePrefix))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", missing, err)
	}
	return m, nil
}

// managerOf returns the workflow whose runs have an entity type, or nil.
func managerOf(n *troupe.Node, typ string) *workflow.Manager {
	for _, m := range workflow.Managers(n) {
		if workflow.TypePrefix+m.Name() == typ {
			return m
		}
	}
	return nil
}

func (wr workflowRoutes) show(r *http.Request) (any, error) {
	ctx, payloads := r.Context(), hasToken(r)
	q := r.URL.Query()
	after, limit, err := pageOf(q)
	if err != nil {
		return nil, err
	}
	m, err := wr.find(r, true)
	if err != nil {
		return nil, err
	}
	host := runentity.HostOf(wr.node.Component, m.Name())
	doc, unread := pastOf(ctx, host, q.Get("id")) // first, so that the revision is not newer than what is shown
	detail, err := m.Inspect(ctx, q.Get("id"))
	if err != nil || unread != nil {
		return nil, cmp.Or(err, unread)
	}
	var executing []workflow.StepInfo
	if detail.Status == workflow.Running {
		for _, r := range askMembers(ctx, wr.node, wr.node.View(), reportRequest{Type: workflow.TypePrefix + m.Name(), Entity: []byte(q.Get("id"))}) {
			executing = append(executing, r.Executing...)
		}
	}
	if payloads || len(executing) == 0 {
		detail = withHostView(ctx, m, q.Get("id"), detail)
	}
	isWhole := true
	if start := doc.history.Start; payloads && bytes.Equal(start.Input, detail.Input.Data) { // the run may have continued meanwhile
		detail.Input.Data, isWhole = host.Declared().InputAsSent(start)
	}
	view := runView{payloads: payloads, troubled: q.Get("steps") == "troubled", after: after, limit: limit}
	if q.Get("undos") == "grouped" {
		view.undoneBy = doc.history.UndoneBy()
	}
	doc.Run = view.of(detail, executing, time.Now())
	doc.InputLacksZeros = !isWhole
	doc.Children, doc.MoreChildren = owedByChildren(ctx, wr.node, detail)
	doc.Compensating = doc.history.Failure != nil && !detail.Status.Finished()
	doc.Undoes = view.undosAmong(doc.Steps)
	return doc, nil
}

// A shownRun is the whole response to GET /workflows/{name}/run.
type shownRun struct {
	adminjson.Run
	Revision string            `json:"revision,omitempty"`
	Parent   listing.Link      `json:"parent,omitzero"`
	Restarts []listing.Restart `json:"restarts,omitempty"` // the latest first
	// Undoes has, by name, the step that each of these Steps undoes. It is set only for ?undos=grouped.
	Undoes map[string]string `json:"undoes,omitempty"`

	history *runlog.History
}

// pastOf returns a shownRun without its Run.
func pastOf(ctx context.Context, host *runentity.Host, id string) (shownRun, error) {
	const maxRestarts = 100
	h, err := host.Peek(ctx, id)
	if err != nil {
		return shownRun{}, err
	}
	doc := shownRun{Revision: h.Revision(), Parent: listing.ParentOf(h), history: h}
	doc.Restarts, err = host.Restarts(ctx, id, maxRestarts)
	for _, earlier := range doc.Restarts {
		doc.Parent = cmp.Or(doc.Parent, earlier.Parent)
	}
	return doc, err
}

// withHostView asks the host of a running run, which alone knows whether its code may execute the run, and
// has the latest progress. That activates the run's entity.
func withHostView(ctx context.Context, m *workflow.Manager, id string, stored workflow.Detail) workflow.Detail {
	if stored.Status != workflow.Running {
		return stored
	}
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	if run, err := m.Status(ctx, id); err == nil && run.Status == workflow.Running {
		stored.Error, stored.Progress = run.Error, run.Progress
	}
	return stored
}
