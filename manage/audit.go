package manage

import (
	"cmp"
	"log/slog"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/basics/printable"
)

// unchangedHeader marks a successful response to a request that has changed nothing.
const unchangedHeader = "Troupe-Unchanged"

// A statusRecorder notes the status of a response.
type statusRecorder struct {
	http.ResponseWriter
	status int
}

func (s *statusRecorder) WriteHeader(status int) {
	s.status = status
	s.ResponseWriter.WriteHeader(status)
}

// audited serves a change. If that succeeds, it logs the change and adds it to the timeline. A call
// has its own entry in the log, and may be a read.
func audited(of node, path string, serve http.HandlerFunc, w http.ResponseWriter, r *http.Request) {
	n, ok := of.(*troupe.Node)
	if !ok || strings.HasPrefix(path, "/call") {
		serve(w, r)
		return
	}
	recorder := &statusRecorder{w, http.StatusOK}
	serve(recorder, r)
	dryRun, _ := strconv.ParseBool(r.PostForm.Get("dryRun"))
	if recorder.status >= http.StatusMultipleChoices || dryRun || w.Header().Get(unchangedHeader) != "" {
		return
	}
	q := r.URL.Query()
	action := printable.Text(describeAction(r.Method, path, q, r.PostForm.Get("operation")))
	n.Log().Info("operator action", slog.String("action", action), slog.String("id", printable.ID(q.Get("id"))), slog.String("from", r.RemoteAddr))
	gathererOf(n).actions.add(action, r.RemoteAddr)
}

// describeAction names no entity, so that the timeline keeps nothing of an erased one, and the
// requests of a bulk operation have the same text.
func describeAction(method, path string, q url.Values, operation string) string {
	first, rest, _ := strings.Cut(unescape(path)[1:], "/")
	name, part, _ := strings.Cut(rest, "/")
	operation = strings.NewReplacer("withkeys", "", "retrynow", "retry", "setaside", "set aside").Replace(strings.ToLower(operation))
	byMethod := func(change, remove string) string {
		if method == http.MethodDelete {
			return remove
		}
		return change
	}
	switch first {
	case "entity":
		return byMethod("repair", "erase") + " an entity of type " + q.Get("type")
	case "reminders":
		return "cancel a reminder of type " + q.Get("type")
	case "inbox":
		return operation + " a message of type " + q.Get("type")
	case "dead-letters":
		return operation + " dead letters" + strings.TrimSuffix(" of type "+q.Get("type"), " of type ")
	case "tasks":
		kind, _, _ := strings.Cut(q.Get("id"), ":")
		return "cancel a task " + kind
	case "attempts":
		return "end the hanging attempts of " + q.Get("type")
	case "findings":
		return "accept finding " + q.Get("id")
	case "workflows":
		return operation + " " + strings.Replace(part, "run", "a run", 1) + " of workflow " + name
	case "limits":
		return operation + " limit " + q.Get("name")
	case "projections":
		return operation + " projection " + rest
	case "indexes":
		return byMethod("rebuild", "drop") + " index " + q.Get("name") + " of type " + q.Get("type")
	case "loglevel":
		return "set the log level to " + q.Get("level")
	}
	return strings.TrimSpace(cmp.Or(operation, byMethod("join", "leave")) + " " + part)
}
