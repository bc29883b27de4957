package workapi

import (
	"bytes"
	"cmp"
	"context"
	"net/http"
	"time"

	"github.com/troupe-go/troupe/internal/operations/adminjson"
	"github.com/troupe-go/troupe/internal/workflows/listing"
	"github.com/troupe-go/troupe/internal/workflows/runentity"
	"github.com/troupe-go/troupe/internal/workflows/runlog"
	"github.com/troupe-go/troupe/manage/internal/report"
	"github.com/troupe-go/troupe/manage/internal/web"
	"github.com/troupe-go/troupe/workflow"
)

// Show returns a run with a page of its steps. Inputs and results need the token.
func (wr Runs) Show(r *http.Request) (any, error) {
	ctx, payloads := r.Context(), web.AudienceOf(r).HasToken
	q := r.URL.Query()
	after, limit, err := web.PageOf(q)
	if err != nil {
		return nil, err
	}
	m, err := wr.find(r, true)
	if err != nil {
		return nil, err
	}
	host := runentity.HostOf(wr.Node.Component, m.Name())
	doc, unread := pastOf(ctx, host, q.Get("id")) // first, so that the revision is not newer than what is shown
	detail, err := m.Inspect(ctx, q.Get("id"))
	if err != nil || unread != nil {
		return nil, cmp.Or(err, unread)
	}
	var executing []workflow.StepInfo
	if detail.Status == workflow.Running {
		for _, answer := range report.AskAboutEntity(ctx, wr.Node, wr.Node.View(), workflow.TypePrefix+m.Name(), q.Get("id")) {
			executing = append(executing, answer.Value.Executing...)
		}
	}
	if payloads || len(executing) == 0 {
		detail = WithHostView(ctx, m, q.Get("id"), detail)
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
	doc.Children, doc.MoreChildren = owedByChildren(ctx, wr.Node, detail)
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

// pastOf reads a run's history, its parent and its restarts. It leaves the field Run for the caller
// to fill.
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

// WithHostView adds what only the host of a running run knows: whether its code may execute the
// run, and the latest progress. That activates the run's entity. If the host does not answer, it
// returns stored.
func WithHostView(ctx context.Context, m *workflow.Manager, id string, stored workflow.Detail) workflow.Detail {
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
