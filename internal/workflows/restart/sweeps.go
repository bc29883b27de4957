package restart

import (
	"cmp"
	"slices"
	"strings"

	"github.com/troupe-go/troupe/internal/workflows/runlog"
)

// A sweep returns the errors of its items although its pages have succeeded. This file lets a restart
// treat the last page of such a sweep as a step that has failed.

// failedSweeps returns the last pages of the sweeps whose items' errors the function has returned. If the
// run has failed for no other known reason, it returns those of all sweeps that have failed items.
func failedSweeps(h *runlog.History) map[*runlog.Step]bool {
	pages, others := map[*runlog.Step]bool{}, map[*runlog.Step]bool{}
	if h.Failure == nil {
		return pages
	}
	isReturned := func(item []byte) bool {
		return strings.Contains(runlog.ErrorText(h.Failure.Error), runlog.ErrorText(item))
	}
	for _, s := range h.Sweeps {
		page := h.Steps[s.Page]
		hasFailedItems := s.Complete() && s.GaveUp > 0 && page.Succeeded() && !page.Compensating
		if hasFailedItems && slices.ContainsFunc(s.FirstErrors(), isReturned) {
			pages[page] = true
		} else if hasFailedItems {
			others[page] = true
		}
	}
	if len(pages) == 0 && h.Cancel == nil && !slices.ContainsFunc(h.SortedSteps(), causesOf(h)) {
		return others
	}
	return pages
}

// inFailedSweep reports whether a step is the key or a page of a sweep whose failed items the plan retries.
func (p Plan) inFailedSweep(s *runlog.Step) bool {
	ofPage := strings.TrimSuffix(strings.TrimRight(s.Step, "0123456789"), "/")
	sweep := cmp.Or(p.History.Sweeps[s.Step], p.History.Sweeps[ofPage])
	return sweep != nil && p.failedPages[p.History.Steps[sweep.Page]]
}

// retriesItems reports whether a plan repeats only the failed items of a sweep.
func retriesItems(p Plan, sweep string) bool {
	page := p.History.Steps[p.History.Sweeps[sweep].Page]
	return sweep == p.reopens || p.failedPages[page]
}

// retryOfItems returns the event that gives all failed items of a sweep new attempts.
func retryOfItems(h *runlog.History, sweep string) runlog.Event {
	all, _ := runlog.ItemRequest{Sweep: sweep, Action: runlog.RetryItem}.Selection(h) // the sweep exists
	return runlog.SweepChange{Requests: all}.Event(sweep)
}
