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
	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/printable"
	"github.com/troupe-go/troupe/internal/entities/inbox"
	"github.com/troupe-go/troupe/internal/storage/outage"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/workflow"
)

// inboxJSON is the response to GET /inbox.
type inboxJSON struct {
	Types []deliver.Backlog `json:"types"`
}

// inboxRoutes serves durable messages.
type inboxRoutes struct {
	node *troupe.Node
	id   int64 // of the dead letter in the path
}

func routeInbox(node *troupe.Node, g guard, path string) target {
	id, err := strconv.ParseInt(strings.TrimPrefix(path, "/dead-letters/"), 10, 64)
	in := inboxRoutes{node, id}
	switch {
	case path == "/inbox":
		return showing(func() any { return inboxJSON{append([]deliver.Backlog{}, deliver.Backlogs(node)...)} }).on(http.MethodPut, withForm(in.setAside))
	case path == "/reminders":
		return reading(reminderRoutes{node}.list).on(http.MethodDelete, reminderRoutes{node}.cancel)
	case path == "/dead-letters":
		return reading(letterRoutes{node}.list).behind(ifSent(g.admits)).on(http.MethodPut, in.changeMany)
	case path == "/dead-letters/groups":
		return reading(letterRoutes{node}.groups).behind(ifSent(g.admits))
	case err == nil && strings.HasPrefix(path, "/dead-letters/"):
		return reading(letterRoutes{node}.one(id)).behind(ifSent(g.admits)).on(http.MethodPut, withForm(in.change))
	}
	return target{}
}

func (in inboxRoutes) change(r *http.Request) (any, error) {
	switch strings.ToLower(r.PostForm.Get("operation")) {
	case "retry":
		err := deliver.Retry(r.Context(), in.node, in.id)
		if errors.Is(err, deliver.ErrNoReminder) {
			err = withStatus(http.StatusConflict, "%v", err)
		}
		return messageBody{"The message is back in its inbox"}, err
	case "discard":
		return messageBody{"The message is discarded"}, deliver.Discard(r.Context(), in.node, in.id)
	}
	return nil, notSupported("Retry or Discard")
}

func (in inboxRoutes) setAside(r *http.Request) (any, error) {
	to := driver.Message{Type: r.URL.Query().Get("type"), Entity: r.URL.Query().Get("id")}
	switch {
	case !strings.EqualFold(r.PostForm.Get("operation"), "SetAside"):
		return nil, notSupported("SetAside")
	case to.Check() != nil:
		return nil, badRequest("a valid type and id are required")
	}
	return messageBody{"The message is set aside; the entity goes on within 30 s"}, inbox.Of(in.node).SetAside(r.Context(), to.Type, to.Entity)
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

func (in inboxRoutes) changeMany(r *http.Request) (any, error) {
	if err := parseForm(r); err != nil {
		return nil, err
	}
	b, err := parseBulk(r.URL.RawQuery, r.PostForm)
	if err != nil {
		return nil, badRequest("%w", err)
	}
	b.Also = letterFilter(in.node, r.URL.Query())
	result, err := inbox.Of(in.node).RemoveMany(r.Context(), b)
	if err != nil {
		return nil, withStatus(http.StatusServiceUnavailable, "Stopped after %d dead letters; repeat the request: %v", result.Done, err)
	}
	return result, nil
}

// failingWaits returns the wait of an entity whose first message is being retried, or nil.
func failingWaits(ctx context.Context, n *troupe.Node, typ, id string) []troupe.Wait {
	m, err := inbox.Of(n).Failing(ctx, typ, id)
	if err != nil { // /why reports an outage of the store
		return nil
	}
	return []troupe.Wait{{
		What: outage.WaitInbox, Since: time.UnixMicro(max(m.Sent, m.Due)), About: member.About{Type: typ, ID: id, Actions: []string{"SetAside"}},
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
