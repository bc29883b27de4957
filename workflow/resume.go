package workflow

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/internal/workflows/function"
	"github.com/troupe-go/troupe/internal/workflows/runlog"
	"github.com/troupe-go/troupe/persist"
)

// This file resumes the runs that have stalled because they had diverged, once code that fits them runs.

// resumeAfter lets the node that this one replaces leave, and its shards move.
const resumeAfter = time.Minute

// resumeDiverged makes a pass over a workflow's stalled runs after the node's start, and after each member's end. That
// member may have been the last one whose code did not fit them.
func resumeDiverged(n *troupe.Node, m *Manager) {
	due := make(chan struct{}, 1)
	wake.Signal(due)
	unsubscribe := n.Events(func(e troupe.Event) {
		if _, hasEnded := e.(troupe.MemberRemoved); hasEnded {
			wake.Signal(due)
		}
	})
	go func() {
		defer unsubscribe()
		ctx := wake.Context(n.Done())
		for wake.Await(ctx, due) && wake.Sleep(ctx, resumeAfter) {
			resumed, err := resumeFitting(ctx, m)
			if resumed > 0 {
				n.Log().Info("diverged runs fit this build, and are resumed", slog.String("workflow", m.Name()), slog.Int("runs", resumed))
			}
			if err != nil {
				wake.Signal(due)
			}
		}
	}()
}

// resumeFitting returns an error if the store or a run's node has not answered, so that the pass must be repeated.
func resumeFitting(ctx context.Context, m *Manager) (resumed int, failure error) {
	began := time.Now()
	for e, err := range joinedOf(m).MayHaveDiverged(ctx) {
		if err != nil {
			return resumed, err
		}
		if e.Since.After(began) { // this pass may have resumed it and the following ones
			break
		}
		isResumed, err := resumeIfFitting(ctx, m, e.ID)
		if isResumed {
			resumed++
		}
		isFinal := entity.OutcomeOf(err) == entity.Rejected || errors.Is(err, ErrNotFound) || errors.Is(err, persist.ErrUnreadable)
		if err != nil && !isFinal {
			failure = err
		}
	}
	return resumed, failure
}

// resumeIfFitting replays a run without effects. It leaves alone one that has stalled for another reason, such as a
// failed undo, because only an operator knows whether that should be repeated.
func resumeIfFitting(ctx context.Context, m *Manager, id string) (isResumed bool, _ error) {
	ctx, cancel := context.WithTimeout(ctx, entity.DefaultTimeout)
	defer cancel()
	j := joinedOf(m)
	h, err := j.Peek(ctx, id)
	if err != nil || h.Status != runlog.StatusStalled {
		return false, err
	}
	report := h.StallingDivergence()
	if report == nil {
		return false, nil
	}
	var details function.Details
	problem := j.Check(context.WithValue(ctx, function.DetailsKey{}, &details), id, h)
	// An ignored field stalls no run, unless it is the one at which this run has stalled.
	isHarmless := errors.Is(problem, runlog.ErrIgnoresField) && len(report.Fields) == 0
	if problem != nil && !isHarmless || details.UndoFails {
		return false, nil
	}
	err = m.Retry(ctx, id)
	return err == nil, err
}
