package function

import (
	"maps"

	"github.com/troupe-go/troupe/internal/workflows/runlog"
)

// This file gets a cancelled run back into a workflow.WithoutCancel after a skip. The cancellation
// would otherwise end the function at a step that a deployment has added before that body. It
// also keeps a turn that is cancelled from its start out of such a body.

// skippedShields returns the steps of such bodies that a skip has passed over, and whose results
// the function has not seen. It leaves out a request that has ended in an item of Each, because
// the log does not tell that from one which a restart has kept.
func skippedShields(h *runlog.History) map[string]*runlog.Step {
	steps, seenUpTo := map[string]*runlog.Step{}, 0
	for name, s := range h.Steps {
		if h.IsChecked(s) || s.Compensating {
			continue
		}
		seenUpTo = max(seenUpTo, s.First().Order)
		if s.Shielded {
			steps[name] = s
		}
	}
	maps.DeleteFunc(steps, func(_ string, s *runlog.Step) bool {
		isUnseen := !s.Done() || s.Kind.IsRequest() && s.End.Order > seenUpTo && s.Item() == ""
		return !isUnseen
	})
	return steps
}

// reachShield records that a branch has got to a step. s is nil unless that is stored. The passed-over
// step may have been renamed, so any later step inside a body also shows that the replay is back in it.
func (w Ctx) reachShield(name string, s *runlog.Step) {
	delete(w.f.unreached.shielded, name)
	if !w.b.Shielded {
		return
	}
	maps.DeleteFunc(w.f.unreached.shielded, func(_ string, passed *runlog.Step) bool {
		isLater := s == nil || s.First().Order > passed.First().Order
		return isLater && passed.Item() == w.prefix
	})
}

// opensCancelledTurn reports whether the run was cancelled before its turn began, and the branch has
// not yet got that error from a step. A workflow.WithoutCancel at this point would begin the work of
// a turn that must not happen. One that follows the error cleans up, and so must run.
func (w Ctx) opensCancelledTurn() bool {
	h := w.f.History
	c := h.Cancel
	if c == nil || h.Start.Turn == 0 || w.b.Stored > 0 || w.b.IgnoresRunCancel() {
		return false
	}
	// A compaction moves the start to the front of the log, after which only the times show the order.
	if c.Order > h.Start.Order && c.At >= h.Start.At {
		return false
	}
	for _, s := range h.Steps {
		if s.First().Order < c.Order { // the clocks of two nodes have differed
			return false
		}
	}
	return true
}
