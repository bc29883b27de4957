package manage

import (
	"context"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/workflow"
)

// maxScan is how many runs one request looks at. A page may therefore be short or empty before the end.
const maxScan = 20 * store.MaxPage

// A runScan reads the lists of one workflow. It uses Manager.List, because Manager.Find gives no
// cursor while it passes over runs that do not match.
type runScan struct {
	manager *workflow.Manager
	prefix  string
	failing map[string]bool // read at the first need
}

// page returns up to limit runs, and the cursor of the next page or 0. It looks at no more than scan runs.
func (s *runScan) page(ctx context.Context, status workflow.Status, after int64, limit, scan int) (entries []workflow.Entry, next int64, _ error) {
	active := status == workflow.Running || status == workflow.Waiting
	if active && s.failing == nil {
		if err := s.readFailing(ctx); err != nil {
			return nil, 0, err
		}
	}
	size := 0
	for e, err := range s.manager.List(ctx, status, after) {
		if err != nil {
			return nil, 0, err
		}
		matches := strings.HasPrefix(e.ID, s.prefix) && !(active && s.failing[e.ID])
		if scan == 0 || matches && (len(entries) == limit || size > store.PageBytes) {
			return entries, after, nil
		}
		if matches {
			entries, size = append(entries, e), size+len(e.ID)
		}
		after, scan = e.Cursor, scan-1
	}
	return entries, 0, nil
}

func (s *runScan) readFailing(ctx context.Context) error {
	s.failing = map[string]bool{}
	for e, err := range s.manager.List(ctx, workflow.Failing, 0) {
		if err != nil {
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

// starts returns when the runs of a page were started. It lacks those that have left the list since,
// and those that it cannot read in time.
func (s *runScan) starts(ctx context.Context, status workflow.Status, page []workflow.Entry) map[string]time.Time {
	started := make(map[string]time.Time, len(page))
	if len(page) == 0 {
		return started
	}
	ctx, cancel := context.WithTimeout(ctx, gatherTimeout)
	defer cancel()
	for e, err := range s.manager.Find(ctx, workflow.Filter{Status: status, Prefix: s.prefix, After: page[0].Cursor - 1}) {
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

func (wr workflowRoutes) count(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithTimeout(r.Context(), changeWithin)
	defer cancel()
	doc := Workflows{[]Workflow{}}
	for _, m := range workflow.Managers(wr.node) {
		scan, counts := runScan{manager: m}, map[workflow.Status]int{}
		for _, status := range append(workflow.Statuses(), workflow.Failing) {
			n, err := scan.count(ctx, status)
			if err != nil {
				writeWorkflowError(w, err)
				return
			}
			counts[status] = n
		}
		doc.Workflows = append(doc.Workflows, Workflow{m.Name(), counts})
	}
	writeJSON(w, http.StatusOK, doc)
}

func (wr workflowRoutes) list(w http.ResponseWriter, r *http.Request) {
	q := r.URL.Query()
	after, limit, ok := pageOf(w, q)
	if !ok {
		return
	}
	m := wr.find(w, r, true)
	if m == nil {
		return
	}
	ctx, cancel := context.WithTimeout(r.Context(), changeWithin)
	defer cancel()
	scan, status := runScan{manager: m, prefix: q.Get("prefix")}, workflow.Status(q.Get("status"))
	entries, next, err := scan.page(ctx, status, after, limit, maxScan)
	if err != nil {
		writeWorkflowError(w, err)
		return
	}
	doc, started := Runs{Runs: []ListedRun{}, Next: next}, scan.starts(ctx, status, entries)
	for _, e := range entries {
		doc.Runs = append(doc.Runs, ListedRun{exactText(e.ID), url.QueryEscape(e.ID), status, e.Since, started[e.ID]})
	}
	writeJSON(w, http.StatusOK, doc)
}
