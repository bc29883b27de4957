package runentity

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/basics/extension"
	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/internal/basics/outcomes"
	"github.com/troupe-go/troupe/internal/basics/printable"
	"github.com/troupe-go/troupe/internal/entities/work"
	"github.com/troupe-go/troupe/internal/storage/jobs"
	"github.com/troupe-go/troupe/internal/workflows/listing"
	"github.com/troupe-go/troupe/internal/workflows/runlog"
)

// This file reports on a workflow in metrics and in /why. Nothing here affects a run. Problems are
// bounded in number, and expire unless they are reported again.

// Counters are a workflow's metrics on one node.
type Counters struct {
	Started, Succeeded, Failed, Cancelled, Terminated, Missed atomic.Uint64
	Stalled                                                   atomic.Pointer[stalledRuns]
}

// count adds the start or the end of a run to the metrics, once it is committed.
func (host *Host) count(c entity.Ctx, e runlog.Event) {
	switch e := e.(type) {
	case *runlog.Started:
		c.AfterCommit(func(context.Context) { host.Counters.Started.Add(1) })
	case *runlog.Finished:
		all := &host.Counters
		counter := map[runlog.Status]*atomic.Uint64{runlog.StatusSucceeded: &all.Succeeded, runlog.StatusCancelled: &all.Cancelled, runlog.StatusTerminated: &all.Terminated}[e.Status]
		c.AfterCommit(func(context.Context) { cmp.Or(counter, &all.Failed).Add(1) })
	}
}

// measureRun records the outcome of a run once its end is committed. A cancellation is no failure, unless the run's
// deadline has caused it.
func measureRun(c command, e *runlog.Finished) {
	if !c.host.runs.Active() {
		return
	}
	outcome, err := outcomes.Rejected, runlog.ErrorOf(e.Error)
	if e.Status == runlog.StatusSucceeded {
		outcome = outcomes.Succeeded
	} else if e.Status == runlog.StatusFailed && !runlog.IsRejection(e.Error) || errors.Is(err, runlog.ErrDeadline) {
		outcome = outcomes.Failed
	}
	var took time.Duration
	if start := c.h.Start.Origin(); start != 0 { // a damaged run may have lost its start
		took = time.Duration(c.at-start) * time.Microsecond
	}
	id := c.ctx.ID()
	c.ctx.AfterCommit(func(context.Context) { c.host.runs.Add(outcome, id, err, took, 0) })
}

// MeasureStep records an attempt of a step or of a sweep's item, unless the end of ctx has interrupted it.
func (host *Host) MeasureStep(ctx context.Context, id, step string, began time.Time, a *work.Attempt, err error) {
	if host.runs.Active() && (err == nil || ctx.Err() == nil) {
		outcome := extension.Open((*entity.Sandbox)(nil)).AttemptOutcome(err).OfAttempt(a.Number)
		host.record.Series(outcomes.Step, host.Type.TypeName, outcomes.StepName(step)).Add(outcome, id, err, time.Since(began), a.Timeout)
	}
}

// IsPoll reports whether the error of an attempt that is retried is an ordinary outcome, such as "not ready".
func IsPoll(err error) bool {
	return extension.Open((*entity.Sandbox)(nil)).AttemptOutcome(err) == outcomes.Rejected
}

// publish adds the workflow to its node's /why.
func (host *Host) publish() {
	listing.Undeclared(host.Node) // starts the search
	observe.Of(host.Node).Reporters.Add(func() []troupe.Wait {
		name := host.Type.Name
		return slices.Concat(host.stalledWaits(), host.scheduleWaits(), host.Outdated.waits(name), host.Blocked.waits(name),
			host.suspects.waits(name), host.Slowed.waits(name), host.Outages.waits(name), host.Crowded.waits(name))
	})
	go jobs.Job{Name: "stalled_runs", Finds: "stalled runs", Every: 5 * time.Second, PerType: true}.Run(host.Node, host.findStalled)
}

const (
	maxProblems = 1000
	// problemValid is several scans for running runs, each of which renews the problems of this node's.
	problemValid = time.Minute
)

// Problems has the runs on one node that do not get on for one reason, for /why.
type Problems struct {
	problem, act string
	actions      []string
	kind         troupe.WaitKind // listing.WaitWorkflow if empty
	lasting      time.Duration   // a problem is shown once it has been renewed for so long
	valid        time.Duration   // after its last renewal; problemValid if 0

	used atomic.Bool // false only if byID is empty, so that healthy runs take no lock

	mu    sync.Mutex
	byID  map[string]problem
	swept time.Time
}

type problem struct {
	since, renewed time.Time
	text           string
}

// Add records or renews a run's problem. A new one is left out while the list is full.
func (n *Problems) Add(id, text string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.byID == nil {
		n.byID = map[string]problem{}
	}
	old, known := n.byID[id]
	if !known || n.expired(old) {
		old.since = time.Now()
	}
	if !known && len(n.byID) >= maxProblems && time.Since(n.swept) > time.Second {
		n.sweep()
	}
	if known || len(n.byID) < maxProblems {
		n.byID[id] = problem{old.since, time.Now(), text}
		n.used.Store(true)
	}
}

func (n *Problems) sweep() {
	maps.DeleteFunc(n.byID, func(_ string, one problem) bool { return n.expired(one) })
	n.swept = time.Now()
}

func (n *Problems) expired(one problem) bool {
	return time.Since(one.renewed) > cmp.Or(n.valid, problemValid)
}

func (n *Problems) shows(one problem) bool {
	return !n.expired(one) && one.renewed.Sub(one.since) >= n.lasting
}

// Forget removes a run's problem, if it has one.
func (n *Problems) Forget(id string) {
	if !n.used.Load() {
		return
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	delete(n.byID, id)
	n.used.Store(len(n.byID) > 0)
}

func (n *Problems) waits(workflow string) []troupe.Wait {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.sweep()
	first, count := "", 0
	for id, one := range n.byID {
		if !n.shows(one) {
			continue
		}
		count++
		if first == "" || cmp.Or(one.since.Compare(n.byID[first].since), cmp.Compare(id, first)) < 0 {
			first = id
		}
	}
	if first == "" {
		return nil
	}
	return []troupe.Wait{{
		About: member.About{Type: runlog.TypePrefix + workflow, ID: first, Held: count, Actions: n.actions},
		What:  cmp.Or(n.kind, listing.WaitWorkflow), Since: n.byID[first].since, Act: n.act,
		Why: fmt.Sprintf("workflow %q has %s %s; the first is %s: %s", workflow, listing.CountRuns(count, maxProblems, ""), n.problem,
			printable.Quote(first), printable.Text(n.byID[first].text)),
	}}
}

// waitsOf returns the problems of the runs that match.
func (n *Problems) waitsOf(matches func(id string) bool) (waits []troupe.Wait) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for id, one := range n.byID {
		if matches(id) && n.shows(one) {
			waits = append(waits, troupe.Wait{What: listing.WaitStalled, Since: one.since, Why: printable.Text(one.text), Act: n.act, About: member.About{Actions: n.actions}})
		}
	}
	return waits
}
