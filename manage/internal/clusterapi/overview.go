package clusterapi

import (
	"log/slog"
	"net/http"
	"slices"

	"github.com/troupe-go/troupe/internal/basics/printable"
	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/internal/operations/adminjson"
	"github.com/troupe-go/troupe/manage/internal/report"
	"github.com/troupe-go/troupe/manage/internal/web"
)

// Overview answers with the overview of the whole cluster.
func (a *API) Overview(w http.ResponseWriter, r *http.Request) {
	if wake.IsClosed(a.Full.Done()) {
		writeStopped(w, a.Full.Err())
		return
	}
	doc, err := a.Reports.Overview(r.Context(), r.URL.Query().Get("measure") == "true")
	if err != nil { // The client has gone.
		return
	}
	doc.Problems = slices.Clone(doc.Problems) // Other clients share them, and may see more or less.
	for i, p := range doc.Problems {
		doc.Problems[i].Why = web.AudienceOf(r).Why(p.About.Group, p.Why)
	}
	web.WriteJSON(w, http.StatusOK, doc)
}

// writeStopped answers for a node that has stopped. The CLI cuts the message after its colon to get the reason.
func writeStopped(w http.ResponseWriter, cause error) {
	code, reason := adminjson.CodeLeft, "it left the cluster"
	if cause != nil {
		code, reason = adminjson.CodeStopped, cause.Error()
	}
	web.WriteJSON(w, http.StatusServiceUnavailable, struct {
		Message string `json:"message"`
		Code    string `json:"code"`
	}{"This node has stopped: " + reason, code})
}

// Activity returns the work of the last hour, with the texts of errors that the client may see.
func (a *API) Activity(r *http.Request) (any, error) {
	doc := a.Reports.Activity(r.Context())
	for _, row := range doc.Rows {
		for i, n := range row.Nodes {
			row.Nodes[i].Latest.Text = web.AudienceOf(r).Cause(row.Kind, n.Latest.Text)
		}
	}
	return doc, nil
}

// Actions returns what operators have changed through any node.
func (a *API) Actions(r *http.Request) (any, error) {
	all, err := a.Reports.Actions(r.Context())
	return map[string][]report.Action{"actions": append([]report.Action{}, all...)}, err
}

// RecordAction records a change that has succeeded. Only the node's log gets the ID that the request names.
func (a *API) RecordAction(action string, r *http.Request) {
	if a.Reports == nil {
		return
	}
	a.Node.Log().Info("operator action", slog.String("action", action),
		slog.String("id", printable.ID(r.URL.Query().Get("id"))), slog.String("from", r.RemoteAddr))
	a.Reports.RecordAction(action, r.RemoteAddr)
}
