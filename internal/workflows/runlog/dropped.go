package runlog

import "maps"

// This file handles the steps that a restart has dropped while some step was under way. Only
// releases up to 0.12.0 allow such a restart.

// AtRestart returns the finished step of a kind as the search for begun steps must see it, or nil. e may be nil.
func (e *Dropped) AtRestart(kind StepKind) *Step {
	if e == nil || !e.Unsure || !e.Done || e.Kind != kind {
		return nil
	}
	s := &Step{StepInfo: StepInfo{Step: e.Step, Kind: kind}, End: &Ended{Began: e.At, Result: e.Result, Error: e.Error, Winner: e.Winner}}
	if kind == KindSignal && e.Error == nil {
		s.Signal = &Signalled{Value: e.Result, Codec: e.Codec}
	}
	return s
}

// UnderWay reports whether a step or a call had begun, and had no result. e may be nil.
func (e *Dropped) UnderWay() bool {
	return e != nil && !e.Done && (e.Kind == KindStep || e.Kind == KindCall)
}

// NeededDropped returns a new map without the results that the run has replaced. The others count towards the run's
// limits, and are all given up if they no longer fit beside its steps.
func (h *History) NeededDropped() map[string]*Dropped {
	needed, bytes := map[string]*Dropped{}, 0
	for name, e := range h.Dropped {
		if !e.Done || !h.Steps[name].Done() {
			needed[name], bytes = e, bytes+len(e.Result)+len(e.Error)
		}
	}
	for _, s := range h.Steps { // unlike h.bytes, this sum is the same in the entity and in its execution
		if s.Done() {
			bytes += len(s.Result())
		}
	}
	if bytes > MaxBytes || len(needed)+len(h.Steps) > MaxSteps {
		maps.DeleteFunc(needed, func(_ string, e *Dropped) bool { return !e.UnderWay() })
	}
	return needed
}
