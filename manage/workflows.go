package manage

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/operations/console"
	"github.com/troupe-go/troupe/internal/workflows/runentity"
	"github.com/troupe-go/troupe/store"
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
const MaxRunCount = store.MaxPage

// Runs is the response to GET /workflows/{name}: a page of the runs with one status, in the order in
// which they got it. A page may be short, or even empty, although Next is set.
type Runs struct {
	Runs []ListedRun `json:"runs"`
	Next int64       `json:"next,omitempty,string"` // the value of ?after= for the next page
}

// A ListedRun is an item of [Runs].
type ListedRun struct {
	ID      string          `json:"id"`      // as in EntityIDs
	QueryID string          `json:"queryId"` // the ID, escaped for ?id=
	Status  workflow.Status `json:"status"`
	Since   time.Time       `json:"since"`            // when it got its status
	Started time.Time       `json:"started,omitzero"` // absent if it could not be read
}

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
	withID := func(serve http.HandlerFunc) http.HandlerFunc {
		return func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Query().Get("id") == "" {
				writeMessage(w, http.StatusBadRequest, "id is required")
				return
			}
			serve(w, r)
		}
	}
	switch {
	case rest == "":
		return target{read: routes.count}
	case sub == "":
		return target{read: routes.list}
	case sub == "runs":
		return target{read: func(w http.ResponseWriter, r *http.Request) { searchRuns(routes, w, r) }}
	case sub == "items":
		return target{read: withID(routes.showItems), writes: map[string]func(http.ResponseWriter, *http.Request){http.MethodPut: withID(routes.changeItems)}}
	case sub == "run":
		return target{read: withID(routes.show), writes: map[string]func(http.ResponseWriter, *http.Request){http.MethodPut: withID(routes.change)}}
	}
	return target{}
}

// joined returns the workflow of the path, or nil if the node has not joined it.
func (wr workflowRoutes) joined() *workflow.Manager {
	return cmp.Or(managerOf(wr.node, workflow.TypePrefix+wr.name), managerOf(wr.node, wr.name))
}

// find returns the workflow of the path, or writes an error and returns nil. If retired is set, that may be
// one that no member declares, which a request with the token has the node join.
func (wr workflowRoutes) find(w http.ResponseWriter, r *http.Request, retired bool) *workflow.Manager {
	m := wr.joined()
	missing := fmt.Sprintf("This node has not joined a workflow %.80q", wr.name)
	switch {
	case m != nil && !retired && slices.Contains(retiredOf(wr.node).list(), m.Name()):
		writeMessage(w, http.StatusConflict, fmt.Sprintf("This node does not declare workflow %q: deploy it again, or terminate or delete the run", m.Name()))
		return nil
	case m != nil:
		return m
	case !retired || !wr.guard.valid(r):
		writeMessage(w, http.StatusNotFound, missing+"; if no member declares it any more, its runs can be listed, shown, terminated and deleted with the token")
		return nil
	}
	ctx, cancel := context.WithTimeout(r.Context(), changeWithin)
	defer cancel()
	m, err := retiredOf(wr.node).join(ctx, strings.TrimPrefix(wr.name, workflow.TypePrefix))
	if err != nil {
		writeMessage(w, workflowErrorStatus(err), missing+": "+err.Error())
	}
	return m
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

// pageOf reads ?after= and ?limit=, or writes an error.
func pageOf(w http.ResponseWriter, q url.Values) (after int64, limit int, ok bool) {
	after, afterErr := strconv.ParseInt(cmp.Or(q.Get("after"), "0"), 10, 64)
	limit, err := strconv.Atoi(cmp.Or(q.Get("limit"), "100"))
	if ok = afterErr == nil && err == nil && after >= 0 && limit >= 1 && limit <= store.MaxPage; !ok {
		writeMessage(w, http.StatusBadRequest, `after must be the "next" of a page, and limit from 1 to 1000`)
	}
	return after, limit, ok
}

func (wr workflowRoutes) show(w http.ResponseWriter, r *http.Request) {
	payloads := r.Header.Get("Authorization") != ""
	if payloads && !wr.guard.admitsToData(w, r) {
		return
	}
	q := r.URL.Query()
	after, limit, ok := pageOf(w, q)
	if !ok {
		return
	}
	m := wr.find(w, r, true)
	if m == nil {
		return
	}
	ctx, cancel := context.WithTimeout(r.Context(), changeWithin)
	defer cancel()
	revision := revisionOf(ctx, wr.node, m.Name(), q.Get("id")) // first, so that it is not newer than what is shown
	detail, err := m.Inspect(ctx, q.Get("id"))
	if err != nil {
		writeWorkflowError(w, err)
		return
	}
	var executing []workflow.StepInfo
	if detail.Status == workflow.Running {
		for _, r := range askAboutEntity(ctx, wr.node, wr.node.View(), workflow.TypePrefix+m.Name(), q.Get("id")) {
			executing = append(executing, r.Executing...)
		}
	}
	if payloads || len(executing) == 0 {
		detail = withHostView(ctx, m, q.Get("id"), detail)
	}
	view := runView{payloads: payloads, troubled: q.Get("steps") == "troubled", after: after, limit: limit}
	writeJSON(w, http.StatusOK, struct {
		Run
		Revision string `json:"revision,omitempty"`
	}{view.of(detail, executing, time.Now()), revision})
}

// revisionOf returns a run's revision. If the run cannot be read, it returns one that no run has.
func revisionOf(ctx context.Context, n *troupe.Node, name, id string) string {
	h, err := runentity.HostOf(n.Component, name).Peek(ctx, id)
	if err != nil {
		return "unknown"
	}
	return h.Revision()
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

func writeWorkflowError(w http.ResponseWriter, err error) {
	writeMessage(w, workflowErrorStatus(err), err.Error())
}

func workflowErrorStatus(err error) int {
	switch {
	case errors.Is(err, workflow.ErrNotFound), errors.Is(err, errNoRuns), errors.Is(err, errDeclared), errors.Is(err, console.ErrNoTask):
		return http.StatusNotFound
	case errors.Is(err, workflow.ErrFinished), errors.Is(err, workflow.ErrNotStalled), errors.Is(err, workflow.ErrCannotRestart), errors.Is(err, errJoinInProgram),
		errors.Is(err, runentity.ErrNoRetry), errors.Is(err, workflow.ErrFull), errors.Is(err, entity.ErrKeyReused):
		return http.StatusConflict
	case errors.Is(err, store.ErrBadArgument):
		return http.StatusBadRequest
	}
	return http.StatusServiceUnavailable
}
