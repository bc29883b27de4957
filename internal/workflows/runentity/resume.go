package runentity

import (
	"context"
	"errors"
	"slices"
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

// deliveryWait is how long a restart waits in all for the termination to reach the children. Until
// then, a child can still store its first undo. A child that takes longer is judged as it is stored.
const deliveryWait = time.Second

// childrenToResume returns the names for [restart.Plan.Resumed].
func (host *Host) childrenToResume(ctx context.Context, id string, p restart.Plan) (map[string]bool, error) {
	if p.Paired() || p.History.Status != runlog.StatusTerminated {
		return nil, nil
	}
	whole := p.WholeChildren()
	unfinished := slices.DeleteFunc(p.Children(), func(s *runlog.Step) bool { return s.Done() || whole[s] })
	return host.childrenWithUndos(ctx, runlog.Parent{Type: host.Type.TypeName, ID: id}, unfinished, time.Now().Add(deliveryWait))
}

// childrenWithUndos names those of a parent's open steps whose children are terminated with it, and have stored
// an undo or wait for such a child themselves. It follows only children with a single parent, so it meets no cycle.
func (host *Host) childrenWithUndos(ctx context.Context, parent runlog.Parent, open []*runlog.Step, waitUntil time.Time) (map[string]bool, error) {
	waiting, cancel := context.WithDeadline(ctx, waitUntil)
	defer cancel()
	found := map[string]bool{}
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
			if h == nil || !stopsWith(h, parent) {
				continue
			}
			if h.HasPairs() {
				found[s.Step] = true
				continue
			}
			below, err := host.childrenWithUndos(ctx, runlog.Parent{Type: s.Call().Type, ID: s.Call().ID}, openChildren(h), waitUntil)
			if err != nil {
				return nil, err
			}
			if len(below) > 0 {
				found[s.Step] = true
			}
		}
	}
	return found, nil
}

// stopsWith reports whether the termination of a parent has terminated a child, or is about to.
func stopsWith(child *runlog.History, parent runlog.Parent) bool {
	endedByItself := child.Status.Finished() && child.Status != runlog.StatusTerminated
	return child.Family.OnlyFor(parent.Type, parent.ID) && !endedByItself
}

// openChildren returns the steps in which a run waits for a child.
func openChildren(h *runlog.History) []*runlog.Step {
	return slices.DeleteFunc(h.SortedSteps(), func(s *runlog.Step) bool { return s.Kind != runlog.KindChild || s.Done() })
}
