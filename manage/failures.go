package manage

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"net/http"
	"slices"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/operations/console"
	"github.com/troupe-go/troupe/internal/workflows/listing"
	"github.com/troupe-go/troupe/internal/workflows/runentity"
	"github.com/troupe-go/troupe/internal/workflows/runlog"
	"github.com/troupe-go/troupe/persist"
	"github.com/troupe-go/troupe/workflow"
)

const (
	failuresFor  = 24 * time.Hour
	maxGroups    = 10_000 // that are counted, for each workflow
	shownGroups  = 200
	maxOlderRuns = 20_000 // whose causes are remembered
)

// A failureCount groups the recently failed runs of a node's workflows by the causes in their markers.
type failureCount struct {
	node   *troupe.Node
	result sharedRead[console.Failures]
	// older has the causes that had to be read from the runs, because their markers lack them. Only count uses it.
	older map[listing.Entry]listing.Failure
}

func (c *failureCount) serve(r *http.Request) (any, error) {
	return c.result.get(r.Context(), c.node, c.count)
}

func (c *failureCount) count(ctx context.Context) (console.Failures, error) {
	doc, since := console.Failures{Groups: []console.FailureGroup{}}, time.Now().Add(-failuresFor)
	if c.older == nil {
		c.older = map[listing.Entry]listing.Failure{}
	}
	maps.DeleteFunc(c.older, func(e listing.Entry, _ listing.Failure) bool { return e.Since.Before(since) })
	managers := workflow.Managers(c.node)
	end := time.Now().Add(sharedTimeout / 2)
	for i, m := range managers {
		share := time.Until(end) / time.Duration(len(managers)-i)
		groups, partial, err := c.countWorkflow(ctx, m.Name(), since, share)
		if err != nil {
			return doc, err
		}
		doc.Groups, doc.Partial = slices.AppendSeq(doc.Groups, maps.Values(groups)), doc.Partial || partial
	}
	rank := map[bool]int{true: 1} // ordinary outcomes go last, however many they are
	slices.SortFunc(doc.Groups, func(a, b console.FailureGroup) int {
		return cmp.Or(rank[a.Rejected]-rank[b.Rejected], b.Runs-a.Runs, b.Latest.Compare(a.Latest), cmp.Compare(a.Cause, b.Cause))
	})
	if len(doc.Groups) > shownGroups {
		doc.Groups, doc.Partial = slices.Clone(doc.Groups[:shownGroups]), true
	}
	return doc, nil
}

// failureGroups are by step and cause.
type failureGroups = map[[2]string]console.FailureGroup

// countWorkflow begins with the newest runs, and stops early after a time.
func (c *failureCount) countWorkflow(ctx context.Context, name string, since time.Time, limit time.Duration) (_ failureGroups, partial bool, _ error) {
	host, groups, began := runentity.HostOf(c.node.Component, name), failureGroups{}, time.Now()
	period := listing.Range{Statuses: []runlog.Status{runlog.StatusFailed}, Since: since}
	for e, err := range host.Newest(ctx, period) {
		var f listing.Failure
		if err == nil && period.Has(e) {
			f, err = c.failureOf(ctx, host, e)
		}
		if err != nil || len(groups) == maxGroups || time.Since(began) > limit {
			return groups, true, err
		}
		if f.Cause == "" {
			continue
		}
		key := [2]string{f.Step, f.Cause}
		g := cmp.Or(groups[key], console.FailureGroup{Workflow: name, Step: f.Step, Cause: f.Cause, Rejected: true, Latest: e.Since})
		g.Runs, g.Rejected = g.Runs+1, g.Rejected && f.Rejected
		groups[key] = g
	}
	return groups, false, nil
}

// failureOf returns no cause for a run that has been restarted or deleted meanwhile.
func (c *failureCount) failureOf(ctx context.Context, host *runentity.Host, e listing.Entry) (listing.Failure, error) {
	f := cmp.Or(e.Failure, c.older[e])
	if f.Cause != "" {
		return f, nil
	}
	switch h, err := host.Peek(ctx, e.ID); {
	case errors.Is(err, persist.ErrUnreadable):
		f = unreadableFailure(e, err)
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
