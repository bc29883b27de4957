package runlog

import (
	"encoding/json"
	"fmt"
	"slices"
)

// This file reads the exported log that a test replays. Unlike a stored log it may have been
// edited, so each event is checked before a History gets it.

// An Exported is the JSON form of a run's history.
type Exported struct {
	Workflow string        `json:"workflow"`
	ID       string        `json:"id,omitempty"` // release 0.6.0 does not export it
	Events   []StoredEvent `json:"events"`
}

// ParseExport returns the history to restore under an ID, and the event with which the function has ended, if any.
func ParseExport(name, id string, data []byte) (h *History, outcome *Finished, err error) {
	var e Exported
	if err := json.Unmarshal(data, &e); err != nil {
		return nil, outcome, fmt.Errorf("workflow: read the exported run: %w", err)
	} else if e.Workflow != name || len(e.Events) == 0 {
		return nil, outcome, fmt.Errorf("workflow: the exported run is of %.80q and has %d events, but this workflow is %q", e.Workflow, len(e.Events), name)
	}
	h = new(History)
	for i, stored := range e.Events {
		next := Decode(stored)
		if !canFollow(h, next) {
			return nil, nil, fmt.Errorf("workflow: event %d of the exported run does not follow from the earlier ones", i)
		}
		switch ev := next.(type) {
		case *Finished:
			if ev.Status == StatusTerminated {
				return h, nil, nil
			}
			return h, ev, nil
		case *Started:
			ev.Deadline = 0 // it is on another clock
		case *Continued:
			ev.Deadline = 0
		case *Attached, *Diverged, *Stalled, *Streamed: // none applies here; the others keep their indexes
			next = &Woken{Header{At: stored.At}}
		}
		if id != e.ID { // arguments, and the IDs of children and callees, may contain the run's ID
			LimitCheck(next, CheckReached)
		}
		h.Apply(Encode(next))
	}
	return h, nil, nil
}

// canFollow reports whether a history can have an event next.
func canFollow(h *History, next Event) bool {
	_, starts := next.(*Started)
	if starts != (h.Start == nil) || !h.Accepts(next) {
		return false
	}
	switch e := next.(type) {
	case *Started:
		return e.Version >= 0
	case *Retrying:
		return e.Kind == KindStep && (h.Steps[e.Step] == nil || h.Steps[e.Step].Kind == KindStep)
	case *Ended:
		return canEnd(h, e)
	}
	return true
}

func canEnd(h *History, e *Ended) bool {
	kind := e.Kind
	if s := h.Steps[e.Step]; s != nil {
		kind = s.Kind
	}
	if kind != KindSignal || e.Error != nil {
		return e.Winner >= 0
	}
	if e.SignalIndex < 0 || e.SignalIndex >= len(h.Log) {
		return false
	}
	signal, valid := h.Log[e.SignalIndex].(*Signalled)
	return valid && slices.Contains(h.Signals.Kinds[signal.Name].Entries, signal)
}
