package manage

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/basics/errtree"
	"github.com/troupe-go/troupe/internal/entities/engine"
	"github.com/troupe-go/troupe/internal/entities/inbox"
	"github.com/troupe-go/troupe/internal/entities/index"
	"github.com/troupe-go/troupe/internal/operations/console"
	"github.com/troupe-go/troupe/internal/workflows/runentity"
	"github.com/troupe-go/troupe/projection"
	"github.com/troupe-go/troupe/shard"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/workflow"
)

// An endpoint computes the response to a request. Its adapter supplies the deadline, the status and the JSON.
type endpoint func(*http.Request) (any, error)

func (e endpoint) within(limit time.Duration) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithTimeout(r.Context(), limit)
		defer cancel()
		limited := r.WithContext(ctx)
		doc, err := e(limited)
		r.PostForm = limited.PostForm // the audit names the operation
		if err != nil {
			writeError(w, err)
			return
		}
		writeJSON(w, http.StatusOK, doc)
	}
}

// reading returns a target that serves GET and HEAD.
func reading(e endpoint) target { return target{read: e.within(changeWithin)} }

// showing is a route that answers GET with a document whose reading cannot fail.
func showing(doc func() any) target {
	return reading(func(*http.Request) (any, error) { return doc(), nil })
}

// on adds a change to a target.
func (t target) on(method string, e endpoint) target {
	if t.writes == nil {
		t.writes = map[string]http.HandlerFunc{}
	}
	t.writes[method] = e.within(changeWithin)
	return t
}

// behind makes reading depend on a check of the token, which answers the request if it fails.
func (t target) behind(admits func(http.ResponseWriter, *http.Request) bool) target {
	read := t.read
	t.read = func(w http.ResponseWriter, r *http.Request) {
		if admits(w, r) {
			read(w, r)
		}
	}
	return t
}

// A statusError is an error that chooses its response.
type statusError struct {
	status int
	text   string
	// hint tells people what to send instead. It becomes a header, because tools compare the
	// texts of these answers, and some refuse fields that they do not know.
	hint string
}

func (e statusError) Error() string { return e.text }

func withStatus(status int, format string, args ...any) error {
	return statusError{status: status, text: fmt.Sprintf(format, args...)}
}

func notSupported(operations string) error {
	return statusError{http.StatusBadRequest, "Operation not supported", "send a form with operation=" + operations}
}

// errorStatuses is searched in order.
var errorStatuses = []struct {
	status int
	causes []error
}{
	{http.StatusNotFound, []error{
		workflow.ErrNotFound, errNoRuns, errDeclared, console.ErrNoTask, engine.ErrNoJournal, index.ErrUnknown, shard.ErrNoShard,
		deliver.ErrNoDeadLetter, deliver.ErrNoInbox, deliver.ErrNoReminder, inbox.ErrNotFailing,
		projection.ErrNotFound, projection.ErrUnsupported,
	}},
	{http.StatusConflict, []error{
		workflow.ErrFinished, workflow.ErrNotStalled, workflow.ErrNotDiverged, workflow.ErrCannotRestart, workflow.ErrFull, errJoinInProgram, runentity.ErrNoRetry,
		entity.ErrKeyReused, index.ErrDeclared, projection.ErrNoRebuild, shard.ErrUnfit, shard.ErrUnsettled, shard.ErrComputed, troupe.ErrNotServed,
	}},
	{http.StatusBadRequest, []error{store.ErrBadArgument}},
}

func statusOf(err error) int {
	if chosen, ok := errors.AsType[statusError](err); ok {
		return chosen.status
	}
	for _, s := range errorStatuses {
		if errtree.IsAny(err, s.causes...) {
			return s.status
		}
	}
	return http.StatusServiceUnavailable
}

func writeError(w http.ResponseWriter, err error) {
	if chosen, _ := errors.AsType[statusError](err); chosen.hint != "" {
		w.Header().Set("Troupe-Hint", chosen.hint)
	}
	writeMessage(w, statusOf(err), err.Error())
}

// noteUncertain adds a warning to the error of a change whose outcome is unknown.
func noteUncertain(err error) error {
	if entity.OutcomeOf(err) == entity.Unknown && statusOf(err) == http.StatusServiceUnavailable {
		return withStatus(http.StatusServiceUnavailable, "The request may still take effect: %v", err)
	}
	return err
}

// limitOf reads ?limit=.
func limitOf(q url.Values) (limit int, valid bool) {
	limit, err := strconv.Atoi(cmp.Or(q.Get("limit"), "100"))
	return limit, err == nil && limit >= 1 && limit <= driver.MaxPage
}

// pageOf reads ?after= and ?limit=.
func pageOf(q url.Values) (after int64, limit int, _ error) {
	after, err := strconv.ParseInt(cmp.Or(q.Get("after"), "0"), 10, 64)
	limit, valid := limitOf(q)
	if err != nil || after < 0 || !valid {
		return 0, 0, badRequest(`after must be the "next" of a page, and limit from 1 to 1000`)
	}
	return after, limit, nil
}
