package workapi

import (
	"cmp"
	"context"
	"errors"
	"fmt"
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
	"github.com/troupe-go/troupe/manage/internal/display"
	"github.com/troupe-go/troupe/manage/internal/web"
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
	error, cause, step string
	limit              int

	lister listing.Listing
	host   *runentity.Host // nil if the node has not joined the workflow, and so cannot read errors
}

// parseRunSearch refuses what it does not know, because bulk operations select their runs with it.
func parseRunSearch(rawQuery string, now time.Time) (s runSearch, _ error) {
	q, err := url.ParseQuery(rawQuery)
	s.Prefix, s.error, s.cause, s.Statuses = q.Get("prefix"), q.Get("error"), q.Get("cause"), runlog.Markers
	s.step = q.Get("step")
	if q.Has("status") {
		s.Statuses = []runlog.Status{runlog.Status(q.Get("status"))}
	}
	if s.needsErrors() {
		s.Statuses = slices.DeleteFunc(slices.Clone(s.Statuses), func(status runlog.Status) bool { return !hasError(status) && slices.Contains(runlog.Markers, status) })
	}
	var sinceErr, untilErr error
	s.Since, sinceErr = parseTime(q.Get("since"), now)
	s.Until, untilErr = parseTime(q.Get("until"), now)
	return s, cmp.Or(err, sinceErr, untilErr, web.OnlyFields("query", q, "status", "prefix", "error", "cause", "step", "since", "until", "after", "limit"))
}

// needsErrors reports whether the search filters by something that only a failure has.
func (s runSearch) needsErrors() bool { return s.error+s.cause+s.step != "" }

// noStep selects the failures that no step has returned.
const noStep = "-"

// mayMatch reports whether a failure may match the search. It is exact, except that a marker has
// only the start of a long error.
func (s runSearch) mayMatch(f listing.Failure) bool {
	return f.MayContain(s.error) && (s.cause == "" || s.cause == f.Cause) && (s.step == "" || s.step == cmp.Or(f.Step, noStep))
}

// hasError reports whether a run with a status has an error.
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

// page returns the newest matching runs. A search for something rare would scan for long, so it
// returns a short page with a cursor after searchFor.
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
		if s.Has(e) && (e.Failure.Cause == "" || s.mayMatch(e.Failure)) {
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

// readEach calls read for each item, a few at a time, and returns the results in order with the
// first error.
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
	f := e.Failure
	if s.host != nil {
		switch h, err := s.host.Peek(ctx, e.ID); {
		case errors.Is(err, persist.ErrUnreadable): // one damaged run must not hide the others
			f = display.UnreadableFailure(e, err)
		case errors.Is(err, runlog.ErrNotFound), err == nil && listedStatus(h) != e.Status:
			return r, nil
		case err != nil:
			return r, err
		case hasError(e.Status):
			f, r.Revision = listing.FailureOf(e.ID, h), h.Revision()
		default:
			r.Revision = h.Revision()
		}
	}
	r.Error, r.Cause, r.Step = fmt.Sprintf("%.500s", f.Error), f.Cause, f.Step
	if !strings.Contains(f.Error, s.error) || !s.mayMatch(f) {
		return console.FoundRun{}, nil
	}
	r.ID, r.QueryID, r.Status, r.Since, r.Started = display.ExactText(e.ID), url.QueryEscape(e.ID), string(e.Status), e.Since, e.Started
	return r, nil
}

// listedStatus returns the status under which a run is listed, which is "failing" while a step is
// being retried.
func listedStatus(h *runlog.History) runlog.Status {
	if h.IsFailing() {
		return runlog.StatusFailing
	}
	return h.Status
}

// Search returns a page of the runs that match the query, newest first, with their errors.
func (wr Runs) Search(r *http.Request) (any, error) {
	s, err := parseRunSearch(r.URL.RawQuery, time.Now())
	if err != nil {
		return nil, web.BadRequest("%w", err)
	}
	s.Before, s.limit, err = web.PageOf(r.URL.Query())
	if err == nil && s.needsErrors() { // only a node that has joined the workflow can read them all
		_, err = wr.find(r, true)
	}
	if err == nil {
		s.lister, err = wr.lister(r)
	}
	if err != nil {
		return nil, err
	}
	if m := wr.joined(r); m != nil {
		s.host = runentity.HostOf(wr.Node.Component, m.Name())
	}
	return s.page(r.Context())
}
