package workflow

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	troupe "github.com/troupe-go/troupe"
)

// An export is the JSON form of a run's history.
type export struct {
	Workflow string        `json:"workflow"`
	Events   []storedEvent `json:"events"`
}

func (m *manager) export(ctx context.Context, id string) ([]byte, error) {
	h, err := m.history(ctx, id)
	if err != nil {
		return nil, err
	}
	return json.MarshalIndent(export{m.kind.name, encodeEvents(h.log)}, "", "\t")
}

func (m *manager) replay(ctx context.Context, id string, exported []byte) (Run, error) {
	if _, onNode := m.node.(*troupe.Node); onNode {
		return Run{}, errors.New("workflow: Replay works only in a Sandbox")
	}
	h, outcome, err := parseExport(m.kind.name, exported)
	if err != nil {
		return Run{}, err
	}
	if problem := m.blocker(h); problem != "" {
		return Run{}, errors.New("workflow: the exported run cannot be replayed: " + problem)
	}
	if _, err := m.status(ctx, id); !errors.Is(err, ErrNotFound) {
		return Run{}, errors.Join(fmt.Errorf("workflow: Replay needs an unused ID, not %.80q", id), err)
	}
	a := newAudit(h, outcome != nil)
	m.audits.Store(id, a)
	defer m.audits.Delete(id)
	run, err := m.restore(ctx, id, encodeEvents(h.log), outcome)
	return run, errors.Join(err, a.err(run.Status))
}

// restore stores a run's events under another ID, and waits until it no longer runs.
func (m *manager) restore(ctx context.Context, id string, events []storedEvent, outcome *finished) (Run, error) {
	for more := true; more; events = events[len(page(events)):] {
		if _, err := m.kind.restore(ctx, m.client, id, page(events)); err != nil {
			return Run{}, err
		}
		more = len(events) > 0
	}
	for u, err := range m.watch(ctx, id, 0) {
		switch status := u.Value.Status; {
		case err != nil:
			return Run{}, err
		case status == Stalled:
			return u.Value, fmt.Errorf("workflow: the replay has stalled: %s", u.Value.Error)
		case status == Running:
		case outcome != nil:
			return u.Value, m.compare(ctx, id, status, outcome)
		default:
			return u.Value, nil
		}
	}
	return Run{}, ctx.Err()
}

func (m *manager) compare(ctx context.Context, id string, status Status, stored *finished) error {
	replayed, err := m.awaitOutcome(ctx, id)
	switch {
	case err != nil:
		return err
	case status != stored.Status:
		return fmt.Errorf("workflow: the run has %s, but its replay is %s", stored.Status, status)
	case !(payloads{m.declared.Load()}).sameResult(replayed.Result, stored.Result):
		return errors.New("workflow: the replay has another result than the run")
	}
	return nil
}

// parseExport returns the history to restore, and the event with which the function has ended, if any.
func parseExport(name string, data []byte) (h *history, outcome *finished, err error) {
	var e export
	if err := json.Unmarshal(data, &e); err != nil {
		return nil, outcome, fmt.Errorf("workflow: read the exported run: %w", err)
	} else if e.Workflow != name || len(e.Events) == 0 {
		return nil, outcome, fmt.Errorf("workflow: the exported run is of %.80q and has %d events, but this workflow is %q", e.Workflow, len(e.Events), name)
	}
	h = new(history)
	for i, stored := range e.Events {
		next := decodeEvent(stored)
		if !follows(h, next) {
			return nil, nil, fmt.Errorf("workflow: event %d of the exported run does not follow from the earlier ones", i)
		}
		switch ev := next.(type) {
		case *finished:
			if ev.Status == Terminated {
				return h, nil, nil
			}
			return h, ev, nil
		case *started:
			ev.Deadline = 0 // it is on another clock
		case *continued:
			ev.Deadline = 0
		case *attached, *stalled, *streamed: // none applies here; the others keep their indexes
			next = &woken{header{At: stored.At}}
		}
		h.apply(encodeEvent(next))
	}
	return h, nil, nil
}

// follows reports whether a history can have an event next.
func follows(h *history, next event) bool {
	_, starts := next.(*started)
	if starts != (h.start == nil) || !h.accepts(next) {
		return false
	}
	switch e := next.(type) {
	case *started:
		return e.Version >= 0
	case *retrying:
		return e.Kind == KindStep && (h.steps[e.Step] == nil || h.steps[e.Step].Kind == KindStep)
	case *ended:
		return canEnd(h, e)
	}
	return true
}

func canEnd(h *history, e *ended) bool {
	kind := e.Kind
	if s := h.steps[e.Step]; s != nil {
		kind = s.Kind
	}
	if kind != KindSignal || e.Error != nil {
		return e.Winner >= 0
	}
	if e.SignalIndex < 0 || e.SignalIndex >= len(h.log) {
		return false
	}
	signal, valid := h.log[e.SignalIndex].(*signalled)
	return valid && slices.Contains(h.signals.kinds[signal.Name].entries, signal)
}
