package runentity

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"math"
	"slices"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/printable"
	"github.com/troupe-go/troupe/internal/storage/jobs"
	"github.com/troupe-go/troupe/internal/workflows/listing"
	"github.com/troupe-go/troupe/internal/workflows/runlog"
	"github.com/troupe-go/troupe/persist"
	"github.com/troupe-go/troupe/store/driver"
)

// This file finds a workflow's stalled runs, and reports each of their causes in /why. A run's marker has
// its cause. A node reads only the first run of each reported cause for its whole error, and those whose markers
// are from an older release.

const (
	stallsPerPass = 50 // runs whose logs one pass reads
	maxCauses     = 5  // that have their own entries; the remaining runs share one
)

// stalledRuns is the result of one pass. It is not changed once it is published.
type stalledRuns struct {
	Count int

	entries []listing.Entry // the oldest first
	listed  time.Time
	stalls  map[listing.Entry]stall // the cause is empty for an entry whose marker lacks it, until its run has been read
}

// A stall is why one run has stalled.
type stall struct {
	cause      string // without its values, as a search for runs takes it
	text       string // empty until the run has been read
	diverged   bool
	unreadable bool // the text is the error of reading the run, and the other fields are those of its marker
}

// findStalled reads the stalled runs, without activating any. If the store fails, the old result stays.
func (host *Host) findStalled(p *jobs.Pass) {
	old := host.Counters.Stalled.Load()
	if old == nil {
		old = new(stalledRuns)
	}
	found, err := host.listStalled(p, old)
	if err != nil {
		return
	}
	found.stalls, err = host.markedStalls(p, found.entries, old.stalls)
	if err == nil { // otherwise the reads would wait for the store too
		host.readStalls(p, found)
	}
	host.Counters.Stalled.Store(found)
}

// readStalls reads the runs of which the report needs more than their markers have. It stops at an error.
func (host *Host) readStalls(p *jobs.Pass, found *stalledRuns) {
	isRead := map[listing.Entry]bool{} // prevents a second read, in this pass, of a run that is unreadable or no longer stalled
	for range stallsPerPass {
		unread := slices.DeleteFunc(found.needed(), func(e listing.Entry) bool { return isRead[e] })
		if len(unread) == 0 {
			return
		}
		next := unread[0] // only one, because its result can change the groups
		s, err := host.readStall(p, next.ID, found.stalls[next])
		if err != nil {
			return
		}
		found.stalls[next], isRead[next] = s, true
	}
}

// needed returns the entries to read: the first of each group, whose error is shown, and then those
// without a cause. The first of a group is read again while it is unreadable, because that failure may be temporary.
func (r *stalledRuns) needed() (entries []listing.Entry) {
	for _, g := range r.groups() {
		if s := r.stalls[g.first]; s.text == "" || s.unreadable {
			entries = append(entries, g.first)
		}
	}
	for _, e := range r.entries {
		if s := r.stalls[e]; s.cause == "" && s.text == "" {
			entries = append(entries, e)
		}
	}
	return entries
}

// markedStalls returns the stalls of the entries: the known one, or else that of the marker. After an error, some are missing.
func (host *Host) markedStalls(p *jobs.Pass, entries []listing.Entry, known map[listing.Entry]stall) (map[listing.Entry]stall, error) {
	stalls, unknown := map[listing.Entry]stall{}, map[int64]listing.Entry{}
	first, last := int64(math.MaxInt64), int64(0)
	for _, e := range entries {
		if s, isKnown := known[e]; isKnown {
			stalls[e] = s
		} else {
			unknown[e.Cursor], first, last = e, min(first, e.Cursor), max(last, e.Cursor)
		}
	}
	if len(unknown) == 0 {
		return stalls, nil
	}
	return stalls, p.Query(func(ctx context.Context) (rows int, _ error) {
		for marked, err := range host.Stalls(ctx, first-1) {
			rows++
			if e, isWanted := unknown[marked.Cursor]; isWanted {
				stalls[e] = stall{cause: marked.Failure.Cause, diverged: marked.Failure.Diverged}
			}
			if err != nil || marked.Cursor >= last {
				return rows, err
			}
		}
		return rows, nil
	})
}

// MayHaveDiverged yields the stalled runs, except those whose markers name another cause than a divergence.
//
//go:noinline
func (host *Host) MayHaveDiverged(ctx context.Context) iter.Seq2[listing.Entry, error] {
	return func(yield func(listing.Entry, error) bool) {
		for e, err := range host.Stalls(ctx, host.Counters.Stalled.Load().beforeDivergences()) {
			s := stall{cause: e.Failure.Cause, diverged: e.Failure.Diverged}
			if s.mayHaveDiverged() && !yield(e, err) {
				return
			}
		}
	}
}

func (s stall) mayHaveDiverged() bool { return s.diverged || s.cause == "" }

// beforeDivergences returns the cursor up to which no run has diverged. r may be nil.
func (r *stalledRuns) beforeDivergences() (cursor int64) {
	if r == nil {
		return 0
	}
	for _, e := range r.entries {
		isRecent := r.listed.Sub(e.Since) < time.Minute // the list may lack an earlier marker that was committed later
		if isRecent || r.stalls[e].mayHaveDiverged() {
			break
		}
		cursor = e.Cursor
	}
	return cursor
}

// listStalled counts and lists the stalled runs. The nodes share the count of many, and each lists those
// again only if that count has changed, or after their interval.
func (host *Host) listStalled(p *jobs.Pass, old *stalledRuns) (*stalledRuns, error) {
	name, found := host.Type.Name, new(stalledRuns)
	list := func(ctx context.Context) (_ int, err error) {
		found.entries, _, err = host.Page(ctx, runlog.StatusStalled, 0)
		found.listed = time.Now()
		return len(found.entries), err
	}
	counts, err := host.stalled.Read(p, "stalled/"+name, func(ctx context.Context) (map[string]int, error) {
		count, err := list(ctx)
		return map[string]int{name: count}, err
	})
	found.Count = counts[name]
	if err != nil || !found.listed.IsZero() {
		return found, err
	}
	isCurrent := found.Count == old.Count && time.Since(old.listed) < jobs.Interval(found.Count, 0, time.Hour)
	if isCurrent {
		found.entries, found.listed = old.entries, old.listed
		return found, nil
	}
	return found, p.Query(list)
}

// readStall returns the zero stall for a run that is no longer stalled.
func (host *Host) readStall(p *jobs.Pass, id string, known stall) (s stall, _ error) {
	err := p.Query(func(ctx context.Context) (int, error) {
		h, err := host.Peek(ctx, id)
		switch {
		case errors.Is(err, persist.ErrUnreadable):
			s = known
			s.text, s.unreadable = printable.Text(err.Error()), true
		case errors.Is(err, runlog.ErrNotFound):
		case err != nil:
			return 0, err
		case h.Stall != nil:
			failure := listing.FailureOf(id, h)
			s = stall{cause: failure.Cause, text: printable.Text(failure.Error), diverged: failure.Diverged}
		}
		return 1, nil
	})
	return s, err
}

// A stallGroup is the stalled runs with one cause. That is empty for the remaining ones.
type stallGroup struct {
	stall // of the first
	first listing.Entry
	runs  int
}

// groups returns the causes in the order of their oldest runs. Divergences and other stalls need different
// actions, so the first of each kind has a group beyond the limit.
func (r *stalledRuns) groups() (groups []stallGroup) {
	var rest stallGroup
	for _, e := range r.entries {
		s := r.stalls[e]
		i := slices.IndexFunc(groups, func(g stallGroup) bool { return g.cause == s.cause })
		isNewKind := !slices.ContainsFunc(groups, func(g stallGroup) bool { return g.diverged == s.diverged })
		switch {
		case i >= 0:
			groups[i].runs++
		case s.cause != "" && (len(groups) < maxCauses || isNewKind):
			groups = append(groups, stallGroup{s, e, 1})
		case rest.runs == 0:
			rest = stallGroup{stall{text: s.text}, e, 1}
		default:
			rest.runs++
		}
	}
	if rest.runs > 0 {
		groups = append(groups, rest)
	}
	return groups
}

func (host *Host) stalledWaits() (waits []troupe.Wait) {
	found := host.Counters.Stalled.Load()
	if found == nil {
		return nil
	}
	for _, g := range found.groups() {
		waits = append(waits, host.stalledWait(g))
	}
	return waits
}

func (host *Host) stalledWait(g stallGroup) troupe.Wait {
	name, count := host.Type.Name, listing.CountRuns(g.runs, driver.MaxPage, "stalled ")
	w := troupe.Wait{
		About: member.About{Type: host.Type.TypeName, Status: string(runlog.StatusStalled), Held: g.runs, Group: "others", Actions: []string{"Retry"}},
		What:  listing.WaitStalled, Since: g.first.Since, Act: "deploy a fix, and then run: troupe workflows retry " + name + " ID",
		Why: fmt.Sprintf("workflow %q has %s; the first is %s: %s", name, count, printable.Quote(g.first.ID), g.text),
	}
	if g.cause != "" {
		w.About.Group = "cause " + g.cause
	}
	if g.unreadable { // The text says nothing about the other runs of the group.
		w.Why += "; the recorded cause is " + printable.Quote(g.cause)
	}
	if g.text == "" {
		w.Why = fmt.Sprintf("workflow %q has %s whose causes this node has yet to read; the first is %s", name, count, printable.Quote(g.first.ID))
	}
	if g.diverged {
		w.About.Actions = []string{"Retry", "Skip"}
		w.Act += "; or accept the difference with: troupe workflows skip " + name + " ID"
	}
	return w
}
