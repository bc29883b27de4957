package precheck

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/troupe-go/troupe/internal/basics/sorting"
	"github.com/troupe-go/troupe/internal/workflows/function"
	"github.com/troupe-go/troupe/internal/workflows/listing"
	"github.com/troupe-go/troupe/internal/workflows/runlog"
	"github.com/troupe-go/troupe/workflow"
)

const (
	maxOpen  = 1_000_000 // runs of one workflow, whose IDs are held in memory
	maxEnded = 200

	runRemedy = "keep the code that these runs need under their workflow.Version, and make the change under a higher one; or deploy once they have ended"
)

// checkRuns replays a workflow's open runs and some ended ones.
func (c *checker) checkRuns(ctx context.Context, m *workflow.Manager, deployed time.Time) error {
	check := func(ctx context.Context, id string) outcome {
		details, err := replay(ctx, m, id)
		return outcome{problem: err, kept: details.Kept}
	}
	open := c.report.begin(kindOpenRuns, workflow.TypePrefix+m.Name(), runRemedy)
	isStalled := map[string]bool{}
	// The running ones are listed twice, or a run that wakes up in between would be missed.
	for _, status := range []workflow.Status{workflow.Running, workflow.Waiting, workflow.Running, workflow.Stalled} {
		for e, err := range m.List(ctx, status, 0) {
			if err != nil {
				return err
			}
			if len(isStalled) == maxOpen {
				open.More = true
				break
			}
			isStalled[e.ID] = status == workflow.Stalled
		}
	}
	open.Stored = len(isStalled)
	stalled := slices.DeleteFunc(sorting.Keys(isStalled), func(id string) bool { return !isStalled[id] })
	open.Stalled = len(stalled)
	c.each(ctx, open, slices.DeleteFunc(sorting.Keys(isStalled), func(id string) bool { return isStalled[id] }), 0, check)
	c.each(ctx, open, stalled, scanLimit, func(ctx context.Context, id string) outcome { return checkStalled(ctx, m, id) })

	ended := c.report.begin(kindEndedRuns, open.Type, "runs like these would not fit while they are open: make the change under a higher workflow.Version")
	ids, err := c.recentlyEnded(ctx, m, ended, deployed)
	c.each(ctx, ended, ids, scanLimit, check)
	return err
}

func replay(ctx context.Context, m *workflow.Manager, id string) (details function.Details, _ error) {
	err := m.Check(context.WithValue(ctx, function.DetailsKey{}, &details), id)
	if errors.Is(err, workflow.ErrNotFound) { // it has expired since it was listed
		err = nil
	}
	return details, err
}

// checkStalled does not report a run that would merely stay stalled, because that would fail the check of every build.
func checkStalled(ctx context.Context, m *workflow.Manager, id string) outcome {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer time.AfterFunc(itemLimit/2, cancel).Stop() // a function that hangs is no finding either
	details, err := replay(ctx, m, id)
	if !details.IsNewProblem {
		return outcome{}
	}
	return outcome{problem: err, kept: details.Kept, resumes: err == nil && !details.UndoFails}
}

// recentlyEnded returns the ended runs that resemble those which may start before the deployment:
// the running nodes have started them, with the version of the latest. Others may need code that
// was rightly removed.
func (c *checker) recentlyEnded(ctx context.Context, m *workflow.Manager, p *Part, deployed time.Time) ([]string, error) {
	var latest workflow.Run
	byVersion := map[int][]string{}
	ended := listing.Range{Statuses: []runlog.Status{runlog.StatusSucceeded, runlog.StatusFailed, runlog.StatusCancelled}}
	for e, err := range listing.Of(c.node, m.Name()).Newest(ctx, ended) {
		p.More = p.Stored == maxEnded
		if err != nil || p.More {
			return byVersion[latest.Version], err
		}
		p.Stored++
		reading, cancel := context.WithTimeout(ctx, itemLimit)
		run, err := m.Inspect(reading, e.ID)
		cancel()
		if err != nil || run.Started.Before(deployed) {
			continue
		}
		if run.Started.After(latest.Started) {
			latest = run.Run
		}
		byVersion[run.Version] = append(byVersion[run.Version], e.ID)
	}
	return byVersion[latest.Version], nil
}
