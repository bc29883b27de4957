package report

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/basics/sorting"
	"github.com/troupe-go/troupe/internal/operations/console"
	"github.com/troupe-go/troupe/internal/storage/jobs"
	"github.com/troupe-go/troupe/internal/workflows/listing"
	"github.com/troupe-go/troupe/internal/workflows/runentity"
	"github.com/troupe-go/troupe/internal/workflows/runlog"
	"github.com/troupe-go/troupe/manage/internal/display"
	"github.com/troupe-go/troupe/persist"
	"github.com/troupe-go/troupe/workflow"
)

const (
	failuresFor  = 24 * time.Hour
	maxGroups    = 10_000 // that are counted, for each workflow
	shownGroups  = 200
	maxOlderRuns = 20_000 // whose causes are remembered

	// Runs that were counted are read again at this pace, to notice those that have been restarted or deleted.
	recountPerRun = 50 * time.Millisecond
	recountWithin = time.Hour
)

// A failureCount groups the recently failed runs of a node's workflows by the causes in their markers.
type failureCount struct {
	node    *troupe.Node
	actions *auditLog
	result  sharedRead[console.Failures]

	// Only count uses the rest.
	tallies    map[string]*tally // by workflow
	lastAction time.Time
	older      map[listing.Entry]listing.Failure // the causes that were read from runs, because their markers lack them
}

// A tally has the failures of one workflow up to a cursor.
type tally struct {
	groups  map[[2]string]console.FailureGroup // by step and cause
	cursor  int64
	partial bool
	began   time.Time
	runs    int
}

// isOutdated reports whether the runs must be counted from the start. A nil tally is outdated.
func (t *tally) isOutdated() bool {
	return t == nil || t.partial || time.Since(t.began) >= min(time.Duration(t.runs)*recountPerRun, recountWithin)
}

// count brings each workflow's tally up to date, and returns the largest groups. The workflows
// share the time, so that one with many failures does not hide the others.
func (c *failureCount) count(ctx context.Context) (console.Failures, error) {
	doc, since := console.Failures{Groups: []console.FailureGroup{}}, time.Now().Add(-failuresFor)
	actions, err := c.actions.load(ctx, &jobs.Checkpoint{Key: actionsKey})
	if err != nil {
		return doc, err
	}
	if n := len(actions); n > 0 && !actions[n-1].Latest.Equal(c.lastAction) { // an operator expects to see its effect
		c.lastAction = actions[n-1].Latest
		clear(c.tallies)
	}
	maps.DeleteFunc(c.older, func(e listing.Entry, _ listing.Failure) bool { return e.Since.Before(since) })
	managers := workflow.Managers(c.node)
	end := time.Now().Add(sharedTimeout / 2)
	for i, m := range managers {
		t := c.tallies[m.Name()]
		if t.isOutdated() {
			t = &tally{groups: map[[2]string]console.FailureGroup{}, began: time.Now()}
			c.tallies[m.Name()] = t
		}
		t.partial, err = c.addNew(ctx, t, m.Name(), since, time.Until(end)/time.Duration(len(managers)-i))
		if err != nil {
			return doc, err
		}
		doc.Groups, doc.Partial = slices.AppendSeq(doc.Groups, maps.Values(t.groups)), doc.Partial || t.partial
	}
	rank := map[bool]int{true: 1} // ordinary outcomes go last, however many they are
	sorting.Func(doc.Groups, func(a, b console.FailureGroup) int {
		return cmp.Or(rank[a.Rejected]-rank[b.Rejected], b.Runs-a.Runs, b.Latest.Compare(a.Latest), cmp.Compare(a.Cause, b.Cause))
	})
	if len(doc.Groups) > shownGroups {
		doc.Groups, doc.Partial = slices.Clone(doc.Groups[:shownGroups]), true
	}
	return doc, nil
}

// addNew counts the runs that have failed after a tally's cursor. It begins with the newest, and stops early after a time.
func (c *failureCount) addNew(ctx context.Context, t *tally, name string, since time.Time, limit time.Duration) (partial bool, _ error) {
	host, began := runentity.HostOf(c.node.Component, name), time.Now()
	period := listing.Range{Statuses: []runlog.Status{runlog.StatusFailed}, Since: since, After: t.cursor}
	for e, err := range host.Newest(ctx, period) {
		var f listing.Failure
		if err == nil && period.Has(e) {
			f, err = c.failureOf(ctx, host, e)
		}
		if err != nil || len(t.groups) == maxGroups || time.Since(began) > limit {
			return true, err
		}
		t.cursor, t.runs = max(t.cursor, e.Cursor), t.runs+1
		if f.Cause == "" {
			continue
		}
		key := [2]string{f.Step, f.Cause}
		g := cmp.Or(t.groups[key], console.FailureGroup{Workflow: name, Step: f.Step, Cause: f.Cause, Rejected: true})
		g.Runs, g.Rejected = g.Runs+1, g.Rejected && f.Rejected
		if e.Since.After(g.Latest) {
			g.Latest = e.Since
		}
		t.groups[key] = g
	}
	return false, nil
}

// failureOf returns no cause for a run that has been restarted or deleted meanwhile.
func (c *failureCount) failureOf(ctx context.Context, host *runentity.Host, e listing.Entry) (listing.Failure, error) {
	f := cmp.Or(e.Failure, c.older[e])
	if f.Cause != "" {
		return f, nil
	}
	switch h, err := host.Peek(ctx, e.ID); {
	case errors.Is(err, persist.ErrUnreadable):
		f = display.UnreadableFailure(e, err)
	case errors.Is(err, runlog.ErrNotFound):
	case err != nil:
		return f, err
	case h.Status == runlog.StatusFailed:
		f = listing.FailureOf(e.ID, h)
	}
	if len(c.older) < maxOlderRuns {
		f.Error = ""
		c.older[e] = f
	}
	return f, nil
}
