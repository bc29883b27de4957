package manage

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/troupe-go/troupe/internal/operations/console"
	"github.com/troupe-go/troupe/internal/workflows/listing"
	"github.com/troupe-go/troupe/internal/workflows/runentity"
	"github.com/troupe-go/troupe/internal/workflows/runlog"
	"github.com/troupe-go/troupe/persist"
)

const (
	searchFor   = time.Second // after which a search returns what it has, with a cursor
	searchBatch = 50          // runs that are read together
	readsAtOnce = 8
)

// A runSearch is a request for GET /workflows/{name}/runs.
type runSearch struct {
	listing.Range
	error, cause string
	limit        int

	lister listing.Listing
	host   *runentity.Host // nil if the node has not joined the workflow, and so cannot read errors
}

// parseRunSearch refuses what it does not know, because bulk operations select their runs with it.
func parseRunSearch(rawQuery string, now time.Time) (s runSearch, _ error) {
	q, err := url.ParseQuery(rawQuery)
	s.Prefix, s.error, s.cause, s.Statuses = q.Get("prefix"), q.Get("error"), q.Get("cause"), runlog.Markers
	if q.Has("status") {
		s.Statuses = []runlog.Status{runlog.Status(q.Get("status"))}
	}
	if s.error+s.cause != "" {
		s.Statuses = slices.DeleteFunc(slices.Clone(s.Statuses), func(status runlog.Status) bool { return !hasError(status) && slices.Contains(runlog.Markers, status) })
	}
	var sinceErr, untilErr error
	s.Since, sinceErr = parseTime(q.Get("since"), now)
	s.Until, untilErr = parseTime(q.Get("until"), now)
	return s, cmp.Or(err, sinceErr, untilErr, onlyFields("query", q, "status", "prefix", "error", "cause", "since", "until", "after", "limit"))
}

func hasError(s runlog.Status) bool {
	return s != runlog.StatusSucceeded && s != runlog.StatusRunning && s != runlog.StatusWaiting
}

// parseTime reads a time in RFC 3339, or a duration before now. It returns zero for "".
func parseTime(text string, now time.Time) (time.Time, error) {
	if ago, err := time.ParseDuration(text); err == nil && ago >= 0 {
		return now.Add(-ago), nil
	}
	at, err := time.Parse(time.RFC3339, text)
	if err != nil && text != "" {
		return at, fmt.Errorf("%.40q is neither a time such as 2030-01-31T14:00:00Z nor an age such as 90m", text)
	}
	return at, nil
}

func (s runSearch) page(ctx context.Context) (console.RunPage, error) {
	page, began := console.RunPage{Runs: []console.FoundRun{}}, time.Now()
	var batch []listing.Entry
	var passed int64
	for e, err := range s.lister.Newest(ctx, s.Range) {
		if err == nil && len(batch) == min(searchBatch, s.limit-len(page.Runs)) {
			err, batch = s.add(ctx, &page, batch), nil
		}
		if err != nil {
			return page, err
		}
		if len(page.Runs) == s.limit || passed != 0 && time.Since(began) > searchFor {
			page.Next = passed
			break
		}
		if s.Has(e) {
			batch = append(batch, e)
		}
		passed = e.Cursor
	}
	err := s.add(ctx, &page, batch)
	return page, err
}

// add reads some runs, and adds those that match.
func (s runSearch) add(ctx context.Context, page *console.RunPage, batch []listing.Entry) error {
	batch, err := s.lister.WithStarts(ctx, batch)
	if err != nil {
		return err
	}
	found, err := readEach(batch, func(e listing.Entry) (console.FoundRun, error) { return s.describe(ctx, e) })
	page.Runs = append(page.Runs, slices.DeleteFunc(found, func(r console.FoundRun) bool { return r.ID == "" })...)
	return err
}

// readEach calls read for a few items at a time.
func readEach[T, R any](items []T, read func(T) (R, error)) ([]R, error) {
	results, errs := make([]R, len(items)), make([]error, len(items))
	var readers sync.WaitGroup
	for first := range readsAtOnce {
		readers.Go(func() {
			for i := first; i < len(items); i += readsAtOnce {
				results[i], errs[i] = read(items[i])
			}
		})
	}
	readers.Wait()
	return results, cmp.Or(errs...)
}

// describe returns the zero value for a run that does not match, or that no longer has the status.
func (s runSearch) describe(ctx context.Context, e listing.Entry) (r console.FoundRun, _ error) {
	text := ""
	if s.host != nil {
		switch h, err := s.host.Peek(ctx, e.ID); {
		case errors.Is(err, persist.ErrUnreadable): // one damaged run must not hide the others
			text = err.Error()
		case errors.Is(err, runlog.ErrNotFound), err == nil && listedStatus(h) != e.Status:
			return r, nil
		case err != nil:
			return r, err
		case hasError(e.Status):
			text, r.Revision = errorOfRun(h), h.Revision()
		default:
			r.Revision = h.Revision()
		}
	}
	if text != "" {
		r.Error, r.Cause = fmt.Sprintf("%.500s", text), console.Cause(text, e.ID)
	}
	if !strings.Contains(text, s.error) || cmp.Or(s.cause, r.Cause) != r.Cause {
		return console.FoundRun{}, nil
	}
	r.ID, r.QueryID, r.Status, r.Since, r.Started = exactText(e.ID), url.QueryEscape(e.ID), string(e.Status), e.Since, e.Started
	return r, nil
}

func listedStatus(h *runlog.History) runlog.Status {
	if h.IsFailing() {
		return runlog.StatusFailing
	}
	return h.Status
}

// errorOfRun returns why a run has stalled or ended, or else the error of a step or an item that is being retried.
func errorOfRun(h *runlog.History) string {
	if h.Stall != nil {
		return runlog.ErrorText(h.Stall.Error)
	} else if h.Outcome != nil {
		return runlog.ErrorText(h.Outcome.Error)
	}
	for _, name := range slices.Sorted(maps.Keys(h.Open)) {
		if s := h.Open[name]; s.Failure() != nil {
			return runlog.ErrorText(s.Failure())
		} else if s.Sweep != nil && s.Sweep.Failing > 0 {
			return "items of a sweep are failing"
		}
	}
	return ""
}

func searchRuns(wr workflowRoutes, w http.ResponseWriter, r *http.Request) {
	s, err := parseRunSearch(r.URL.RawQuery, time.Now())
	if err != nil {
		writeMessage(w, http.StatusBadRequest, err.Error())
		return
	}
	var ok bool
	s.Before, s.limit, ok = pageOf(w, r.URL.Query())
	if ok && s.error+s.cause != "" { // only a node that has joined the workflow can read errors
		ok = wr.find(w, r, true) != nil
	}
	if ok {
		s.lister, ok = wr.lister(w, r)
	}
	if !ok {
		return
	}
	if m := wr.joined(); m != nil {
		s.host = runentity.HostOf(wr.node.Component, m.Name())
	}
	respond(w, r, func(ctx context.Context) (any, error) { return s.page(ctx) })
}
