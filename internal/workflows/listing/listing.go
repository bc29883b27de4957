// Package listing finds a workflow's runs by their status, and the workflows that have runs
// although no member declares them.
//
// Each run keeps a marker: a reminder that is never delivered, and whose due time encodes its
// workflow and status. The marker commits with the run's change, so the inbox's index by time is
// also an index of runs. This package only reads the store. It activates no run, and works on a
// node that has not joined the workflow.
package listing

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"slices"
	"strings"
	"sync"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/internal/basics/printable"
	"github.com/troupe-go/troupe/internal/basics/sorting"
	"github.com/troupe-go/troupe/internal/basics/syncmap"
	"github.com/troupe-go/troupe/internal/entities/inbox"
	"github.com/troupe-go/troupe/internal/entities/work"
	"github.com/troupe-go/troupe/internal/storage/jobs"
	"github.com/troupe-go/troupe/internal/storage/markertime"
	"github.com/troupe-go/troupe/internal/storage/optional"
	"github.com/troupe-go/troupe/internal/workflows/runlog"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

// An Entry is a run in a list.
type Entry struct {
	ID      string
	Since   time.Time // when it got its status
	Cursor  int64
	Status  runlog.Status
	Started time.Time // only set by Find
	Failure Failure   // of a failed run, if Newest has found it stored
}

// A Filter selects runs.
type Filter struct {
	Status runlog.Status // empty for all
	Prefix string        // of the ID
	After  int64         // 0, or the Cursor of an entry; it needs a Status
}

// A Listing reads the markers of one workflow's runs.
type Listing struct {
	node work.Node
	typ  string
	only map[runlog.Status][]Entry // if not nil, these are listed in place of the stored markers
}

// Of returns the listing of a workflow, which the node need not have joined.
func Of(n work.Node, workflow string) Listing {
	return Listing{node: n, typ: runlog.TypePrefix + workflow}
}

// Marker returns the due time of the reminders that list the runs with a status.
func Marker(typ string, s runlog.Status) time.Time {
	return markertime.Of(typ, markertime.Kind(slices.Index(runlog.Markers, s)))
}

// Page returns the cursor of the next page, or -1.
func (l Listing) Page(ctx context.Context, status runlog.Status, after int64) (entries []Entry, next int64, err error) {
	return l.PageOf(ctx, status, after, driver.MaxPage)
}

func entryOf(marker driver.Message, status runlog.Status) Entry {
	e := Entry{ID: marker.Entity, Since: runlog.TimeOf(marker.Sent), Cursor: marker.ID, Status: status}
	if marker.Metadata != "" {
		e.Failure = decodeFailure(marker.Metadata)
	}
	return e
}

// PageOf is Page with a limit.
func (l Listing) PageOf(ctx context.Context, status runlog.Status, after int64, limit int) (entries []Entry, next int64, err error) {
	if !slices.Contains(runlog.Markers, status) {
		return nil, -1, fmt.Errorf("%w: %.80q is not one of the statuses %v", store.ErrBadArgument, status, runlog.Markers)
	}
	if l.only != nil {
		return slices.DeleteFunc(slices.Clone(l.only[status]), func(e Entry) bool { return e.Cursor <= after }), -1, nil
	}
	due := Marker(l.typ, status).UnixMicro()
	found, err := l.node.Store().Pending(ctx, l.node.Name(), driver.Position{Due: due, ID: after}, due, limit)
	next = -1
	if len(found) == limit {
		next = found[len(found)-1].ID
	}
	if db := optional.Of(l.node).Confirmer; db != nil && err == nil {
		found, err = db.Confirm(ctx, l.node.Name(), found)
	}
	for _, m := range found {
		if m.Type == l.typ {
			entries = append(entries, entryOf(m, status))
		}
	}
	return entries, next, err
}

// CountUnfinished counts the running, waiting and stalled runs, whose markers are adjacent, up to
// driver.MaxPage. It also returns the ID of one.
func (l Listing) CountUnfinished(ctx context.Context) (count int, first string, _ error) {
	after, until := driver.Position{Due: Marker(l.typ, runlog.StatusRunning).UnixMicro()}, Marker(l.typ, runlog.StatusStalled).UnixMicro()
	for {
		page, err := l.node.Store().Pending(ctx, l.node.Name(), after, until, driver.MaxPage)
		for _, m := range page {
			after = m.Position
			if m.Type == l.typ {
				count, first = count+1, cmp.Or(first, m.Entity)
			}
		}
		if err != nil || len(page) < driver.MaxPage || count >= driver.MaxPage {
			return min(count, driver.MaxPage), first, err
		}
	}
}

// countInPass is CountUnfinished as a query of a background job.
func (l Listing) countInPass(p *jobs.Pass) (count int, first string, err error) {
	err = p.Query(func(ctx context.Context) (_ int, err error) {
		count, first, err = l.CountUnfinished(ctx)
		return count, err
	})
	return count, first, err
}

// List yields the runs with a status, in the order in which they got it. after is 0 or an entry's
// Cursor.
func (l Listing) List(ctx context.Context, status runlog.Status, after int64) iter.Seq2[Entry, error] {
	return func(yield func(Entry, error) bool) {
		l.pages(ctx, status, after, yield, func(entries []Entry) ([]Entry, error) { return entries, nil })
	}
}

// pages yields what prepare makes of each page, and reports whether it has reached the end.
func (l Listing) pages(ctx context.Context, status runlog.Status, after int64, yield func(Entry, error) bool, prepare func([]Entry) ([]Entry, error)) bool {
	for after >= 0 {
		entries, next, err := l.Page(ctx, status, after)
		for part := range slices.Chunk(entries, 100) {
			if err == nil {
				part, err = prepare(part)
			}
			if err != nil {
				break
			}
			for _, e := range part {
				if !yield(e, nil) {
					return false
				}
			}
		}
		if err != nil {
			yield(Entry{}, err)
			return false
		}
		after = next
	}
	return true
}

// Find yields the runs that match a filter, with their start times. A failing run is not also found
// as running or waiting.
func (l Listing) Find(ctx context.Context, f Filter) iter.Seq2[Entry, error] {
	return func(yield func(Entry, error) bool) {
		statuses := []runlog.Status{f.Status}
		if f.Status == "" {
			statuses = slices.Insert(slices.Clone(runlog.Markers[:len(runlog.Markers)-1]), 2, runlog.StatusFailing) // behind running and waiting
		}
		only, err := lookUp(ctx, l, f.Prefix)
		if err != nil {
			yield(Entry{}, err)
			return
		}
		l := Listing{l.node, l.typ, only}
		failing, err := l.failing(ctx, f)
		if err != nil {
			yield(Entry{}, err)
			return
		}
		for _, status := range statuses {
			unwanted := func(e Entry) bool {
				return !strings.HasPrefix(e.ID, f.Prefix) || failing[e.ID] && (status == runlog.StatusRunning || status == runlog.StatusWaiting)
			}
			prepare := func(entries []Entry) ([]Entry, error) { return l.WithStarts(ctx, slices.DeleteFunc(entries, unwanted)) }
			if !l.pages(ctx, status, f.After, yield, prepare) {
				return
			}
		}
	}
}

// failing returns the runs that a filter must not find as running or waiting.
func (l Listing) failing(ctx context.Context, f Filter) (map[string]bool, error) {
	if f.Status == "" && f.After != 0 {
		return nil, fmt.Errorf("%w: a filter with a cursor needs a status", store.ErrBadArgument)
	}
	if f.Status != "" && f.Status != runlog.StatusRunning && f.Status != runlog.StatusWaiting {
		return nil, nil
	}
	ids := map[string]bool{}
	for e, err := range l.List(ctx, runlog.StatusFailing, 0) {
		if err != nil {
			return nil, err
		}
		if strings.HasPrefix(e.ID, f.Prefix) {
			ids[e.ID] = true
		}
	}
	return ids, nil
}

// StoredEvents decodes the records of a run's journal.
var StoredEvents = runlog.OwnCodec[runlog.StoredEvent]()

// WithStarts sets Started, from the first event of each run.
func (l Listing) WithStarts(ctx context.Context, entries []Entry) ([]Entry, error) {
	if len(entries) == 0 {
		return nil, nil
	}
	queries := make([]driver.Query, len(entries))
	for i, e := range entries {
		queries[i] = driver.Query{Entity: store.EntityKey(e.ID), Limit: 1, Snapshot: true}
	}
	found, err := l.node.Store().Load(ctx, driver.TypeID{Cluster: l.node.Name(), Type: l.typ}, queries)
	for i := 0; err == nil && i < len(entries); i++ {
		if events := found[i].Events; len(events) > 0 { // otherwise it was deleted meanwhile
			var first runlog.StoredEvent
			_, _ = StoredEvents.Decode(events[0].Data, &first) // a damaged run is still listed
			if start, ok := runlog.Decode(first).(*runlog.Started); ok {
				entries[i].Started = runlog.TimeOf(start.Origin())
			}
		}
	}
	return entries, err
}

// CountRuns returns a text such as "2 stalled runs". limit is the highest count that is known.
func CountRuns(count, limit int, adjective string) string {
	switch {
	case count == 1:
		return "1 " + adjective + "run"
	case count >= limit:
		return fmt.Sprint("at least ", count, " ", adjective, "runs")
	}
	return fmt.Sprint(count, " ", adjective, "runs")
}

// WaitUndeclared is the kind of the entry in troupe.Node.Why for a workflow that has unfinished runs
// although no member declares it, for example after it was renamed.
const WaitUndeclared troupe.WaitKind = "undeclared workflow"

const (
	undeclaredEvery   = 5 * time.Second
	undeclaredTimeout = 10 * time.Second
)

// An undeclaredWatch finds undeclared workflows. It takes the names from the inbox's audit, which reads
// the runs' markers after each deployment anyway, so it queries the store only for those that it reports.
type undeclaredWatch struct {
	start sync.Once
	node  *troupe.Node
	inbox *inbox.Service
	found syncmap.Map // the troupe.Wait of each, by entity type; only run changes it
}

type undeclaredKey struct{}

// Undeclared returns the workflows that have unfinished runs although no member declares them, by name, as last
// seen by n. The first call on a node starts the search. It finds nothing in a Sandbox, or without an inbox.
func Undeclared(n work.Node) map[string]bool {
	w := n.Component(undeclaredKey{}, func() any { return new(undeclaredWatch) }).(*undeclaredWatch)
	w.start.Do(func() {
		w.node, _ = n.(*troupe.Node)
		w.inbox = inbox.Of(n)
		if w.node != nil && w.inbox != nil {
			observe.Of(n).Reporters.Add(w.waits)
			w.inbox.StartAudit()
			go w.run()
		}
	})
	names := map[string]bool{}
	for typ := range w.found.Range {
		names[strings.TrimPrefix(typ.(string), runlog.TypePrefix)] = true
	}
	return names
}

func (w *undeclaredWatch) run() {
	var types []string // includes those of the workflows that may have unfinished runs
	var audited, checked time.Time
	var rows int // of the last check
	jobs.Job{Name: "undeclared_workflows", Finds: "undeclared workflows", Every: time.Second}.Run(w.node, func(p *jobs.Pass) {
		p.Incomplete = slices.Contains(jobs.Unchecked(w.node), inbox.AuditFinds)
		if stored, at := w.inbox.StoredTypes(); !at.Equal(audited) {
			types, audited, checked = slices.Clone(stored), at, time.Time{}
		}
		if time.Since(checked) >= jobs.Interval(rows, undeclaredEvery, time.Hour) {
			types = slices.DeleteFunc(types, func(typ string) bool { return w.check(p, typ) })
			checked, rows = time.Now(), p.Rows
		}
	})
}

// check updates the report on an entity type, and reports whether that needs no further checks. If the store
// fails, the old report stays.
func (w *undeclaredWatch) check(p *jobs.Pass, typ string) (done bool) {
	name, isWorkflow := strings.CutPrefix(typ, runlog.TypePrefix)
	if !isWorkflow || mayBeDeclared(w.node, typ) {
		w.found.Delete(typ)
		return !isWorkflow
	}
	select {
	case <-observe.Of(w.node).Chores.Turn(w.node):
	case <-w.node.Done():
	}
	runs, first, err := Of(w.node, name).countInPass(p)
	if err != nil {
		return false
	} else if runs == 0 {
		w.found.Delete(typ)
		return true
	}
	wait := troupe.Wait{
		What: WaitUndeclared, Since: time.Now(), About: member.About{Type: typ, Held: runs, Actions: []string{"Terminate"}},
		Why: fmt.Sprintf("no member declares workflow %q, which has %s; the first is %s", name, CountRuns(runs, driver.MaxPage, "unfinished "), printable.Quote(first)),
		Act: "declare it again under that name, or terminate its runs; to see them, run: troupe workflows list " + printable.Text(name),
	}
	if old, reported := w.found.Load(typ); reported {
		wait.Since = old.(troupe.Wait).Since
	}
	w.found.Store(typ, wait)
	return false
}

// mayBeDeclared reports whether a member can execute a workflow, or this node cannot ask them all. A member
// that has only retired the workflow cannot execute it.
func mayBeDeclared(n *troupe.Node, typ string) bool { return mayHaveMethod(n, typ, runlog.ClaimMethod) }

func mayHaveMethod(n *troupe.Node, typ, method string) bool {
	ctx, cancel := context.WithTimeout(context.Background(), undeclaredTimeout)
	defer cancel()
	view := n.View()
	self, _ := view.SelfMember()
	return self.Status != troupe.Up || len(view.Unreachable) > 0 || inbox.Of(n).Declared(ctx, typ, method)
}

func (w *undeclaredWatch) waits() (waits []troupe.Wait) {
	for _, wait := range w.found.Range {
		waits = append(waits, wait.(troupe.Wait))
	}
	sorting.Func(waits, func(a, b troupe.Wait) int { return strings.Compare(a.Why, b.Why) })
	return waits
}

// The kinds of the entries in troupe.Node.Why, and in /why for one run.
const (
	WaitWorkflow troupe.WaitKind = "workflow"    // failing steps, and runs that this node does not execute
	WaitStalled  troupe.WaitKind = "stalled run" // runs that need a retry
	WaitPending  troupe.WaitKind = "pending"     // one run's timer, signal, call or child; not a problem
)
