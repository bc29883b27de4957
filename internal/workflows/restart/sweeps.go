package restart

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/troupe-go/troupe/internal/basics/sorting"
	"github.com/troupe-go/troupe/internal/workflows/runlog"
)

// A sweep returns the errors of its items although its pages have succeeded. This file lets a restart
// treat the last page of such a sweep as a step that has failed.

// failedSweeps returns the last pages of the sweeps whose items' errors the function has returned. It
// also returns the name of a sweep that has failed items whose errors are not in the function's, or "".
func failedSweeps(h *runlog.History) (pages []*runlog.Step, other string) {
	for _, name := range sorting.Keys(h.Sweeps) {
		s := h.Sweeps[name]
		page := h.Steps[s.Page]
		returned := func(item []byte) bool {
			return strings.Contains(runlog.ErrorText(h.Failure.Error), runlog.ErrorText(item))
		}
		switch {
		case h.Failure == nil, !s.Complete(), s.GaveUp == 0, !page.Succeeded(), page.Compensating:
		case slices.ContainsFunc(s.FirstErrors(), returned):
			pages = append(pages, page)
		default:
			other = name
		}
	}
	return pages, other
}

// withFailedSweeps adds the failed sweeps to a plan that restarts a run from its failure.
func withFailedSweeps(p Plan) (Plan, error) {
	h := p.History
	pages, other := failedSweeps(h)
	guessed := len(pages) == 0 && other != "" && p.from == nil && h.Cancel == nil
	if guessed {
		pages = append(pages, h.Steps[h.Sweeps[other].Page])
	}
	if len(pages) == 0 {
		return p, nil
	}
	failed := map[*runlog.Step]bool{}
	maps.Copy(failed, p.alsoFailed)
	for _, page := range pages {
		failed[page] = true
	}
	p = fromCauses(h, failed)
	if slices.Contains(pages, p.from) {
		p.isDependent = nil // the recorded dependents are those of other steps
	}
	if guessed && len(p.Repeated()) > len(pages) {
		return p, fmt.Errorf("may have failed because of the items of sweep %q or for another reason; to retry them and repeat the later steps, restart from %q", other, other+FailuresSuffix)
	}
	return p, nil
}

// retriesItems reports whether a plan repeats only the failed items of a sweep.
func retriesItems(p Plan, sweep string) bool {
	page := p.History.Steps[p.History.Sweeps[sweep].Page]
	return sweep == p.reopens || p.alsoFailed[page] && page.Succeeded()
}

// retryOfItems returns the event that gives all failed items of a sweep new attempts.
func retryOfItems(h *runlog.History, sweep string) runlog.Event {
	all, _ := runlog.ItemRequest{Sweep: sweep, Action: runlog.RetryItem}.Selection(h) // the sweep exists
	return runlog.SweepChange{Requests: all}.Event(sweep)
}
