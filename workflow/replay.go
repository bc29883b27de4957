package workflow

import (
	"bytes"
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
	return json.MarshalIndent(export{m.kind.name, h.log}, "", "\t")
}

func (m *manager) replay(ctx context.Context, id string, exported []byte) (Run, error) {
	if _, onNode := m.node.(*troupe.Node); onNode {
		return Run{}, errors.New("workflow: Replay works only in a Sandbox")
	}
	events, outcome, err := parseExport(m.kind.name, exported)
	if err != nil {
		return Run{}, err
	}
	if _, err := m.status(ctx, id); !errors.Is(err, ErrNotFound) {
		return Run{}, errors.Join(fmt.Errorf("workflow: Replay needs an unused ID, not %.80q", id), err)
	}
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
	case !bytes.Equal(replayed.Data, stored.Data):
		return errors.New("workflow: the replay has another result than the run")
	}
	return nil
}

// parseExport returns the events to restore, and the one that finished the run, if any.
func parseExport(name string, data []byte) (events []event, outcome event, err error) {
	var e export
	if err := json.Unmarshal(data, &e); err != nil {
		return nil, outcome, fmt.Errorf("workflow: read the exported run: %w", err)
	} else if e.Workflow != name || len(e.Events) == 0 {
		return nil, outcome, fmt.Errorf("workflow: the exported run is of %.80q and has %d events, but this workflow is %q", e.Workflow, len(e.Events), name)
	}
	var h history
	for i, ev := range e.Events {
		of := ev.StepKind
		if s := h.steps[ev.Step]; s != nil {
			of = s.first.StepKind
		}
		takesSignal := ev.Kind == ended && of == KindSignal && ev.Error == nil
		if (ev.Kind == started) != (i == 0) || ev.Number < 0 || !h.accepts(ev) || takesSignal && !slices.Contains(h.signals, ev.Number) {
			return nil, outcome, fmt.Errorf("workflow: event %d of the exported run does not follow from the earlier ones", i)
		}
		switch ev.Kind {
		case finished:
			return h.log, ev, nil
		case attached, stalled: // neither applies here; the others keep their indexes
			ev = event{Kind: woken, At: ev.At}
		default:
		}
		h.apply(ev)
	}
	return h.log, outcome, nil
}
