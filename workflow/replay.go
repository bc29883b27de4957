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
	Workflow string  `json:"workflow"`
	Events   []event `json:"events"`
}

func (m *manager) export(ctx context.Context, id string) ([]byte, error) {
	h, err := m.history(ctx, id)
	if err != nil {
		return nil, err
	}
	return json.MarshalIndent(export{m.kind.name, logOf(h)}, "", "\t")
}

func logOf(h *history) []event {
	events := make([]event, len(h.log))
	for i, e := range h.log {
		events[i] = e.event
	}
	return events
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
	a := newAudit(h, outcome.Kind == finished)
	m.audits.Store(id, a)
	defer m.audits.Delete(id)
	run, err := m.restore(ctx, id, logOf(h), outcome)
	return run, errors.Join(err, a.err(run.Status))
}

// restore stores a run's events under another ID, and waits until it no longer runs.
func (m *manager) restore(ctx context.Context, id string, events []event, outcome event) (Run, error) {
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
		case outcome.Kind == finished:
			return u.Value, m.compare(ctx, id, status, outcome)
		default:
			return u.Value, nil
		}
	}
	return Run{}, ctx.Err()
}

func (m *manager) compare(ctx context.Context, id string, status Status, stored event) error {
	replayed, err := m.kind.outcome(ctx, m.client, id, none)
	switch {
	case err != nil:
		return err
	case status != stored.Status:
		return fmt.Errorf("workflow: the run has %s, but its replay is %s", stored.Status, status)
	case !(payloads{m.declared.Load()}).sameResult(replayed.Data, stored.Data):
		return errors.New("workflow: the replay has another result than the run")
	}
	return nil
}

// parseExport returns the history to restore, and the event with which the function has ended, if any.
func parseExport(name string, data []byte) (h *history, outcome event, err error) {
	var e export
	if err := json.Unmarshal(data, &e); err != nil {
		return nil, outcome, fmt.Errorf("workflow: read the exported run: %w", err)
	} else if e.Workflow != name || len(e.Events) == 0 {
		return nil, outcome, fmt.Errorf("workflow: the exported run is of %.80q and has %d events, but this workflow is %q", e.Workflow, len(e.Events), name)
	}
	h = new(history)
	for i, ev := range e.Events {
		if (ev.Kind == started) != (i == 0) || !follows(h, ev) {
			return nil, outcome, fmt.Errorf("workflow: event %d of the exported run does not follow from the earlier ones", i)
		}
		switch {
		case ev.Status == Terminated:
			return h, outcome, nil
		case ev.Kind == finished:
			return h, ev, nil
		case ev.Kind == started || ev.Kind == continued:
			ev.Due = 0 // the deadline is on another clock
		case ev.Kind == attached || ev.Kind == stalled || ev.Kind == streamed: // none applies here; the others keep their indexes
			ev = event{Kind: woken, At: ev.At}
		}
		h.apply(ev)
	}
	return h, outcome, nil
}

// follows reports whether a history can have an event next.
func follows(h *history, e event) bool {
	kind := e.StepKind
	if s := h.steps[e.Step]; s != nil {
		kind = s.kind()
	}
	if e.Kind == ended && kind == KindSignal && e.Error == nil {
		waiting := e.Number >= 0 && e.Number < len(h.log) && slices.Contains(h.signals.kinds[h.log[e.Number].Name].entries, h.log[e.Number])
		return waiting && h.accepts(e)
	}
	return e.Number >= 0 && h.accepts(e)
}
