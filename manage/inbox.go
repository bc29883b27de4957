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
	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/internal/basics/printable"
	"github.com/troupe-go/troupe/internal/entities/inbox"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/workflow"
)

// Inbox is the response to GET /inbox.
type Inbox struct {
	Types []deliver.Backlog `json:"types"`
}

// DeadLetters is the response to GET /dead-letters. Keys and data are included only for a request
// with the token.
type DeadLetters struct {
	Letters []deliver.DeadLetter `json:"deadLetters"`
	Next    int64                `json:"next,omitempty"` // the value of ?after= for the next page
}

// inboxRoutes serves durable messages.
type inboxRoutes struct {
	node *troupe.Node
	id   int64 // of the dead letter in the path
}

func routeInbox(n node, g guard, path string) target {
	node, ok := n.(*troupe.Node)
	id, err := strconv.ParseInt(strings.TrimPrefix(path, "/dead-letters/"), 10, 64)
	in := inboxRoutes{node, id}
	switch {
	case !ok:
	case path == "/inbox":
		return target{read: in.backlogs, writes: map[string]func(http.ResponseWriter, *http.Request){http.MethodPut: in.setAside}}
	case path == "/reminders":
		return reminderRoutes{node}.target()
	case path == "/dead-letters":
		return target{read: letterRoutes{node, g}.list, writes: map[string]func(http.ResponseWriter, *http.Request){http.MethodPut: in.changeMany}}
	case path == "/dead-letters/groups":
		return target{read: letterRoutes{node, g}.groups}
	case err == nil && strings.HasPrefix(path, "/dead-letters/"):
		return target{read: letterRoutes{node, g}.one(id), writes: map[string]func(http.ResponseWriter, *http.Request){http.MethodPut: in.change}}
	}
	return target{}
}

func inboxWaits(n node) []troupe.Wait {
	if node, ok := n.(*troupe.Node); ok {
		return deliver.Waits(node)
	}
	return nil
}

func (in inboxRoutes) backlogs(w http.ResponseWriter, _ *http.Request) {
	writeJSON(w, http.StatusOK, Inbox{append([]deliver.Backlog{}, deliver.Backlogs(in.node)...)})
}

func (in inboxRoutes) change(w http.ResponseWriter, r *http.Request) {
	form, ok := readForm(w, r)
	if !ok {
		return
	}
	ctx, cancel := context.WithTimeout(r.Context(), changeWithin)
	defer cancel()
	var done string
	var err error
	switch strings.ToLower(form("operation")) {
	case "retry":
		done, err = "The message is back in its inbox", deliver.Retry(ctx, in.node, in.id)
	case "discard":
		done, err = "The message is discarded", deliver.Discard(ctx, in.node, in.id)
	default:
		notSupported(w, "Retry or Discard")
		return
	}
	writeInboxResult(w, done, err)
}

func writeInboxResult(w http.ResponseWriter, done string, err error) {
	switch {
	case err == nil:
		writeMessage(w, http.StatusOK, done)
	case errors.Is(err, deliver.ErrNoReminder):
		writeMessage(w, http.StatusConflict, err.Error())
	case errors.Is(err, deliver.ErrNoDeadLetter), errors.Is(err, deliver.ErrNoInbox), errors.Is(err, inbox.ErrNotFailing):
		writeMessage(w, http.StatusNotFound, err.Error())
	default:
		writeMessage(w, http.StatusServiceUnavailable, err.Error())
	}
}

func (in inboxRoutes) setAside(w http.ResponseWriter, r *http.Request) {
	form, ok := readForm(w, r)
	to := store.Message{Type: r.URL.Query().Get("type"), Entity: r.URL.Query().Get("id")}
	switch {
	case !ok:
	case !strings.EqualFold(form("operation"), "SetAside"):
		notSupported(w, "SetAside")
	case to.Check() != nil:
		writeMessage(w, http.StatusBadRequest, "a valid type and id are required")
	default:
		ctx, cancel := context.WithTimeout(r.Context(), changeWithin)
		defer cancel()
		writeInboxResult(w, "The message is set aside; the entity goes on within 30 s", inbox.Of(in.node).SetAside(ctx, to.Type, to.Entity))
	}
}

// parseBulk refuses what it does not know, because a mistake must not select more, or turn a dry run into a real one.
func parseBulk(rawQuery string, form url.Values) (b inbox.Bulk, _ error) {
	q, err := url.ParseQuery(rawQuery)
	err = cmp.Or(err, onlyFields("query", q, "type", "id", "method", "cause", "error", "after", "until"), onlyFields("form", form, "operation", "dryRun"))
	if err != nil {
		return b, err
	}
	b = inbox.Bulk{Type: q.Get("type"), Entity: q.Get("id"), Error: q.Get("error"), Retry: strings.EqualFold(form.Get("operation"), "Retry")}
	var errs [3]error
	b.After, errs[0] = strconv.ParseInt(cmp.Or(q.Get("after"), "0"), 10, 64)
	b.Until, errs[1] = strconv.ParseInt(cmp.Or(q.Get("until"), "0"), 10, 64)
	b.DryRun, errs[2] = strconv.ParseBool(cmp.Or(form.Get("dryRun"), "false"))
	switch {
	case !b.Retry && !strings.EqualFold(form.Get("operation"), "Discard"):
		return b, errors.New("operation must be Retry or Discard")
	case errs[2] != nil:
		return b, fmt.Errorf("dryRun must be true or false, not %.80q", form.Get("dryRun"))
	case cmp.Or(errs[:]...) != nil || b.After < 0 || b.Until < -1:
		return b, errors.New("after and until must be IDs of dead letters")
	case b.Type == "" && (b.Error == "" || b.Entity != ""):
		return b, errors.New("give type, type and id, or error")
	}
	return b, nil
}

func onlyFields(place string, given url.Values, names ...string) error {
	for name, values := range given {
		if !slices.Contains(names, name) || len(values) > 1 || values[0] == "" {
			return fmt.Errorf("%.80q is unknown, repeated or empty; the %s takes %s", name, place, strings.Join(names, ", "))
		}
	}
	return nil
}

func (in inboxRoutes) changeMany(w http.ResponseWriter, r *http.Request) {
	if _, ok := parseForm(w, r); !ok {
		return
	}
	b, err := parseBulk(r.URL.RawQuery, r.PostForm)
	if err != nil {
		writeMessage(w, http.StatusBadRequest, err.Error())
		return
	}
	ctx, cancel := context.WithTimeout(r.Context(), changeWithin)
	defer cancel()
	b.Also = letterFilter(in.node, r.URL.Query())
	result, err := inbox.Of(in.node).RemoveMany(ctx, b)
	if err != nil {
		writeMessage(w, http.StatusServiceUnavailable, fmt.Sprintf("Stopped after %d dead letters; repeat the request: %v", result.Done, err))
		return
	}
	writeJSON(w, http.StatusOK, result)
}

// failingWaits returns the wait of an entity whose first message is being retried, or nil.
func failingWaits(ctx context.Context, n *troupe.Node, typ, id string) []troupe.Wait {
	m, err := inbox.Of(n).Failing(ctx, typ, id)
	if err != nil { // /why reports an outage of the store
		return nil
	}
	return []troupe.Wait{{
		What: deliver.WaitInbox, Since: time.UnixMicro(max(m.Sent, m.Due)),
		Why: fmt.Sprintf("the durable messages of %s %s wait for the first, which is being retried: %.300q",
			printable.Text(typ), printable.Quote(id), withoutKey(inbox.LastError(&m), m.Key)),
		Act: "mend the cause, and they run in order; or give that message up with: troupe dead-letters set-aside " + printable.Text(typ) + " ID",
	}}
}

// calleeWaits returns the failingWaits of the first entities whose answers a run awaits.
func calleeWaits(ctx context.Context, n *troupe.Node, run workflow.Detail) (waits []troupe.Wait) {
	const atMost = 10
	calls := slices.DeleteFunc(slices.Clone(run.Steps), func(s workflow.StepDetail) bool { return s.Kind != workflow.KindCall || !s.Ended.IsZero() })
	for _, s := range calls[:min(len(calls), atMost)] {
		waits = append(waits, failingWaits(ctx, n, strings.TrimSuffix(s.Target, "/"+printable.ID(s.TargetID)), s.TargetID)...)
	}
	return waits
}
