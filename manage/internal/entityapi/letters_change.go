package entityapi

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/internal/entities/inbox"
	"github.com/troupe-go/troupe/manage/internal/web"
)

// Change retries or discards the dead letter in the path.
func (x Letters) Change(r *http.Request) (any, error) {
	id, _ := letterID(r)
	switch strings.ToLower(r.PostForm.Get("operation")) {
	case "retry":
		err := deliver.Retry(r.Context(), x.Node, id)
		if errors.Is(err, deliver.ErrNoReminder) {
			err = web.WithStatus(http.StatusConflict, "%v", err)
		}
		return web.Message("The message is back in its inbox"), err
	case "discard":
		return web.Message("The message is discarded"), deliver.Discard(r.Context(), x.Node, id)
	}
	return nil, web.NotSupported("Retry or Discard")
}

// ChangeMany retries or discards the dead letters that the query selects, or counts them in a dry
// run.
func (x Letters) ChangeMany(r *http.Request) (any, error) {
	if err := web.ParseForm(r); err != nil {
		return nil, err
	}
	b, err := parseBulk(r.URL.RawQuery, r.PostForm)
	if err != nil {
		return nil, web.BadRequest("%w", err)
	}
	b.Also = letterFilter(x.Node, r.URL.Query())
	result, err := inbox.Of(x.Node).RemoveMany(r.Context(), b)
	if err != nil {
		return nil, web.WithStatus(http.StatusServiceUnavailable, "Stopped after %d dead letters; repeat the request: %v", result.Done, err)
	}
	return result, nil
}

// parseBulk reads the selection and the operation of [Letters.ChangeMany]. It refuses what it does
// not know, because a mistake must not select more, or turn a dry run into a real one.
func parseBulk(rawQuery string, form url.Values) (b inbox.Bulk, _ error) {
	q, err := url.ParseQuery(rawQuery)
	err = cmp.Or(err, web.OnlyFields("query", q, "type", "id", "method", "cause", "error", "after", "until"), web.OnlyFields("form", form, "operation", "dryRun"))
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

// DescribeLetterChange returns the audit text of a change of one dead letter or of many.
func DescribeLetterChange(r *http.Request) string {
	text := web.Operation(r) + " dead letters"
	if typ := r.URL.Query().Get("type"); typ != "" {
		text += " of type " + typ
	}
	return text
}
