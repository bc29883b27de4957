package runentity

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/troupe-go/troupe/internal/workflows/restart"
	"github.com/troupe-go/troupe/internal/workflows/runlog"
)

// This file finds the children that the restart of a terminated run without undos must resume.
//
// Such a restart normally forgets a child's step, and the function asks for that child again. If
// the run is cancelled before it gets there, it never asks, and the child stays terminated with its
// steps in effect. So a child that has undos, itself or in a descendant, is resumed in the commit of
// the restart, and its step stays open. A cancellation then reaches it like any running child.
//
// The restart of a run without undos also accepts changed code, which may no longer want the child.
// A child is therefore resumed only if the code still fits each run that leads to it.

// deliveryWait is how long a restart waits in all for the termination to reach the children. Until
// then, a child can still store its first undo. A child that takes longer is judged as it is stored.
const deliveryWait = time.Second

// childrenToResume returns the names for [restart.Plan.Resumed]. It refuses a plan in which such a child must do
// all its work again. [Host.CheckChildren] does so too, but may have read the child before its first undo.
func (host *Host) childrenToResume(ctx context.Context, id string, p restart.Plan) (map[string]bool, error) {
	// The parent's restart has been accepted by now, and with another input the run may not want its children.
	repeatedByParent := p.All && !p.Chosen
	if p.Paired() || p.History.Status != runlog.StatusTerminated || repeatedByParent {
		return nil, nil
	}
	open := slices.DeleteFunc(p.Children(), (*runlog.Step).Done)
	steps, err := host.childrenWithUndos(ctx, id, open, time.Now().Add(deliveryWait))
	if err != nil || len(steps) == 0 {
		return nil, err
	}
	whole, resumed := p.WholeChildren(), map[string]bool{}
	for _, s := range steps {
		if whole[s] {
			return nil, fmt.Errorf("%w: the child of step %q has steps with an Undo, and was terminated; restart the run without naming a step, and let it end", runlog.ErrCannotRestart, s.Step)
		}
		resumed[s.Step] = true
	}
	if !host.fits(ctx, id, p.History) {
		return nil, nil
	}
	return resumed, nil
}

// childrenWithUndos returns those of a run's open steps whose children are terminated with it, and have stored
// an undo or wait for such a child themselves. It follows only children with a single parent, so it meets no cycle.
func (host *Host) childrenWithUndos(ctx context.Context, id string, open []*runlog.Step, waitUntil time.Time) (found []*runlog.Step, _ error) {
	waiting, cancel := context.WithDeadline(ctx, waitUntil)
	defer cancel()
	for steps := range slices.Chunk(open, childrenAtOnce) {
		for _, s := range steps {
			_ = InboxReader{host.Node, s.Call().Type}.AwaitDelivery(waiting, s.Call().ID) // see deliveryWait
		}
		children, err := childCheck{host: host}.read(ctx, steps)
		// A child of a workflow that this node has not joined is nil, and the function asks for it again.
		if err != nil && !errors.Is(err, runlog.ErrCannotRestart) {
			return nil, err
		}
		for i, s := range steps {
			h := children[i]
			if h == nil || !stopsWith(h, host.Type.TypeName, id) || endsByItself(h, s) {
				continue
			}
			has, err := host.hasUndos(ctx, s.Call(), h, waitUntil)
			if err != nil {
				return nil, err
			} else if has {
				found = append(found, s)
			}
		}
	}
	return found, nil
}

// hasUndos reports whether a child has stored an undo, or would resume a child of its own that has.
func (host *Host) hasUndos(ctx context.Context, child runlog.Call, h *runlog.History, waitUntil time.Time) (bool, error) {
	if h.HasPairs() {
		return true, nil
	}
	its := HostOf(host.Node.Component, strings.TrimPrefix(child.Type, runlog.TypePrefix))
	if its == nil {
		return false, nil
	}
	// The child's restart leaves its compensations, and so resumes none of their children.
	open := slices.DeleteFunc(openChildren(h), func(s *runlog.Step) bool { return s.Compensating })
	below, err := its.childrenWithUndos(ctx, child.ID, open, waitUntil)
	return len(below) > 0 && its.fits(ctx, child.ID, h), err
}

// fits reports whether this node's code replays all stored steps of a run. A function that hangs must not
// prevent the restart, so it gets 2 s. Check passes any code for a run that has gone on after a divergence.
func (host *Host) fits(ctx context.Context, id string, h *runlog.History) bool {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	unchecked := h.Divergence != nil && !host.Declared().StrictReplay
	return !unchecked && host.checkReplay(ctx, id, h) == nil
}

// stopsWith reports whether the termination of a parent has terminated a child, or is about to.
func stopsWith(child *runlog.History, parentType, parentID string) bool {
	endedByItself := child.Status.Finished() && child.Status != runlog.StatusTerminated
	return child.Family.OnlyFor(parentType, parentID) && !endedByItself
}

// endsByItself reports whether a child is failing, and the termination of a step's run does not stop it: an operator
// has restarted the child since, or the step's request was only queued. Such a child undoes its steps in any case.
// Its failure is no answer to the step, so the function must ask again, which restarts the child after its end.
func endsByItself(child *runlog.History, s *runlog.Step) bool {
	isFailing := !child.Status.Finished() && (child.Failure != nil || child.Cancel != nil)
	isRequestOfStep := func(p *runlog.Attached) bool { return p.Repeats == s.Call().Repeats }
	return isFailing && !slices.ContainsFunc(child.Family.Parents, isRequestOfStep)
}

// openChildren returns the steps in which a run waits for a child.
func openChildren(h *runlog.History) []*runlog.Step {
	return slices.DeleteFunc(h.SortedSteps(), func(s *runlog.Step) bool { return s.Kind != runlog.KindChild || s.Done() })
}
