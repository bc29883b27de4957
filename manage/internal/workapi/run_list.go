package workapi

import (
	"context"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/troupe-go/troupe/internal/basics/sorting"
	"github.com/troupe-go/troupe/internal/operations/adminjson"
	"github.com/troupe-go/troupe/internal/workflows/listing"
	"github.com/troupe-go/troupe/internal/workflows/runlog"
	"github.com/troupe-go/troupe/manage/internal/display"
	"github.com/troupe-go/troupe/manage/internal/report"
	"github.com/troupe-go/troupe/manage/internal/web"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/workflow"
)

// maxScan is how many runs one request looks at. A page may therefore be short or empty before the end.
const maxScan = 20 * driver.MaxPage

// A runScan reads the lists of one workflow. It uses List, because Find gives no
// cursor while it passes over runs that do not match.
type runScan struct {
	lister  listing.Listing
	prefix  string
	failing map[string]bool // read at the first need

	// counting limits failing to maxScan runs, so that counts stay quick. Further failing runs are
	// then also counted as running or waiting.
	counting bool
}

// page returns up to limit runs, and the cursor of the next page or 0. It looks at no more than scan runs.
func (s *runScan) page(ctx context.Context, status workflow.Status, after int64, limit, scan int) (entries []listing.Entry, next int64, _ error) {
	active := status == workflow.Running || status == workflow.Waiting
	if active && s.failing == nil {
		if err := s.readFailing(ctx); err != nil {
			return nil, 0, err
		}
	}
	size := 0
	for e, err := range s.lister.List(ctx, runlog.Status(status), after) {
		if err != nil {
			return nil, 0, err
		}
		isListedAsFailing := active && s.failing[e.ID]
		matches := strings.HasPrefix(e.ID, s.prefix) && !isListedAsFailing
		if scan == 0 || matches && (len(entries) == limit || size > driver.PageBytes) {
			return entries, after, nil
		}
		if matches {
			entries, size = append(entries, e), size+len(e.ID)
		}
		after, scan = e.Cursor, scan-1
	}
	return entries, 0, nil
}

// readFailing reads the IDs of the failing runs. Those are also in the lists of running and waiting
// runs, from which page leaves them out.
func (s *runScan) readFailing(ctx context.Context) error {
	s.failing = map[string]bool{}
	for e, err := range s.lister.List(ctx, runlog.StatusFailing, 0) {
		if err != nil || s.counting && len(s.failing) == maxScan {
			return err
		}
		if strings.HasPrefix(e.ID, s.prefix) {
			s.failing[e.ID] = true
		}
	}
	return nil
}

// count counts the runs with a status, up to MaxRunCount.
func (s *runScan) count(ctx context.Context, status workflow.Status) (n int, _ error) {
	for after := int64(0); ; {
		entries, next, err := s.page(ctx, status, after, MaxRunCount-n, maxScan)
		n, after = n+len(entries), next
		if err != nil || next == 0 || n == MaxRunCount {
			return n, err
		}
	}
}

// countAll counts the runs with each status.
func (s *runScan) countAll(ctx context.Context) (map[workflow.Status]int, error) {
	counts := map[workflow.Status]int{}
	for _, status := range append(workflow.Statuses(), workflow.Failing) {
		n, err := s.count(ctx, status)
		if err != nil {
			return nil, err
		}
		counts[status] = n
	}
	return counts, nil
}

// starts returns when the runs of a page were started. It lacks those that have left the list since,
// and those that it cannot read in time.
func (s *runScan) starts(ctx context.Context, status workflow.Status, page []listing.Entry) map[string]time.Time {
	started := make(map[string]time.Time, len(page))
	if len(page) == 0 {
		return started
	}
	ctx, cancel := context.WithTimeout(ctx, report.Timeout)
	defer cancel()
	for e, err := range s.lister.Find(ctx, listing.Filter{Status: runlog.Status(status), Prefix: s.prefix, After: page[0].Cursor - 1}) {
		if err != nil {
			break
		}
		started[e.ID] = e.Started
		if e.Cursor >= page[len(page)-1].Cursor {
			break
		}
	}
	return started
}

// Count counts the runs of each workflow by status. A workflow that this node does not declare is
// listed only while it has unfinished runs.
func (wr Runs) Count(r *http.Request) (any, error) {
	doc := Workflows{[]Workflow{}}
	undeclared, retired := listing.Undeclared(wr.Node), wr.Reports.Retired.Names()
	all, joined := maps.Clone(undeclared), map[string]bool{}
	for _, m := range workflow.Managers(wr.Node) {
		all[m.Name()], joined[m.Name()] = true, !slices.Contains(retired, m.Name())
	}
	for _, name := range sorting.Keys(all) {
		scan := runScan{lister: listing.Of(wr.Node, name), counting: true}
		counts, err := scan.countAll(r.Context())
		if err != nil {
			return nil, err
		}
		if unfinished := hasUnfinished(counts); unfinished || joined[name] {
			doc.Workflows = append(doc.Workflows, Workflow{name, counts, unfinished && undeclared[name]})
		}
	}
	return doc, nil
}

func hasUnfinished(counts map[workflow.Status]int) bool {
	for status, n := range counts {
		if n > 0 && !status.Finished() {
			return true
		}
	}
	return false
}

// lister returns the lists of the workflow in the path. Unlike find, it does not join a workflow
// that is known to be undeclared, because a list needs only the store.
func (wr Runs) lister(r *http.Request) (listing.Listing, error) {
	if name := web.Wildcard(r, "name"); listing.Undeclared(wr.Node)[name] {
		return listing.Of(wr.Node, name), nil
	}
	m, err := wr.find(r, true)
	if err != nil {
		return listing.Listing{}, err
	}
	return listing.Of(wr.Node, m.Name()), nil
}

// List returns a page of the runs with ?status=, in the order in which they got it.
func (wr Runs) List(r *http.Request) (any, error) {
	q := r.URL.Query()
	after, limit, err := web.PageOf(q)
	if err != nil {
		return nil, err
	}
	lister, err := wr.lister(r)
	if err != nil {
		return nil, err
	}
	scan, status := runScan{lister: lister, prefix: q.Get("prefix")}, workflow.Status(q.Get("status"))
	entries, next, err := scan.page(r.Context(), status, after, limit, maxScan)
	doc, started := adminjson.Runs{Runs: []adminjson.ListedRun{}, Next: next}, scan.starts(r.Context(), status, entries)
	for _, e := range entries {
		doc.Runs = append(doc.Runs, adminjson.ListedRun{
			ID: display.ExactText(e.ID), QueryID: url.QueryEscape(e.ID), Status: status, Since: e.Since, Started: started[e.ID],
		})
	}
	return doc, err
}
