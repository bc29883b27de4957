package workflow

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/troupe-go/troupe/internal/console"
	"github.com/troupe-go/troupe/wire"
)

// A Detail is everything that is stored of a run, for operators' tools.
type Detail struct {
	Run
	Since         time.Time // when it last became stalled, if it is
	Input, Result Payload
	Steps         []StepDetail   // in the order in which they began
	Signals       []QueuedSignal // that the run has not taken
}

// A Payload is an encoded value.
type Payload struct {
	Data  []byte // nil if there is no value
	Codec string // the name of its wire.Codec; empty if that is not known on this node
}

// A StepDetail is a step with its result.
type StepDetail struct {
	StepInfo
	Result  Payload
	Retried []Attempt // the failed attempts that were retried
}

// An Attempt is a failed attempt of a step.
type Attempt struct {
	Number int       `json:"number"`
	Began  time.Time `json:"began"` // after the first attempt, when it was due
	Ended  time.Time `json:"ended"`
	Retry  time.Time `json:"retry"` // when the next one was due
	Error  string    `json:"error"`
}

// A QueuedSignal is a signal that was sent to a run.
type QueuedSignal struct {
	Name  string
	Sent  time.Time
	Value Payload
}

func (m *manager) inspect(ctx context.Context, id string) (Detail, error) {
	h, err := m.peek(ctx, id)
	if err != nil {
		return Detail{}, err
	}
	codec := cmp.Or(m.kind.codec, wire.CBOR).Name()
	d := Detail{Input: Payload{h.log[0].Data, codec}, Result: Payload{h.outcome.Data, codec}}
	if d.Run, err = summarize(h); h.status == Stalled {
		d.Since = timeOf(h.outcome.At)
	}
	retried := attemptsOf(h)
	for _, info := range stepsOf(h, func(*step) bool { return true }) {
		detail := StepDetail{StepInfo: info, Retried: retried[info.Name]}
		if s := h.steps[info.Name]; s.done() && s.last.Error == nil {
			detail.Result = Payload{h.result(s), m.codecOf(s)}
		}
		d.Steps = append(d.Steps, detail)
	}
	slices.SortStableFunc(d.Steps, func(a, b StepDetail) int {
		return cmp.Or(a.Began.Compare(b.Began), h.steps[a.Name].index-h.steps[b.Name].index)
	})
	for _, i := range h.signals {
		d.Signals = append(d.Signals, QueuedSignal{h.log[i].Name, timeOf(h.log[i].At), Payload{h.log[i].Data, wire.CBOR.Name()}})
	}
	return d, err
}

func (m *manager) peek(ctx context.Context, id string) (*history, error) {
	state, _, err := console.Find(m.node.Component, TypePrefix+m.kind.name).Peek(ctx, id)
	if h, _ := state.(*history); err == nil && h != nil && h.status != "" {
		return h, nil
	}
	return nil, cmp.Or[error](err, ErrNotFound)
}

// codecOf returns the codec of a step's result.
func (m *manager) codecOf(s *step) string {
	switch s.first.StepKind {
	case KindSignal:
		return wire.CBOR.Name()
	case KindCall:
		if callee := console.Find(m.node.Component, s.first.Type); callee != nil {
			return callee.Codec
		}
		return ""
	case KindChild:
		return ""
	default:
		return cmp.Or(m.kind.codec, wire.CBOR).Name()
	}
}

// attemptsOf returns the retried attempts by step.
func attemptsOf(h *history) map[string][]Attempt {
	all := map[string][]Attempt{}
	for i := range h.log {
		e := &h.log[i]
		if s := h.steps[e.Step]; e.Kind != retrying || s == nil || e.At < s.first.At { // a run's retry forgets some steps
			continue
		}
		a := Attempt{e.Number, timeOf(e.Began), timeOf(e.At), timeOf(e.Due), errorText(e.Error)}
		if earlier := all[e.Step]; len(earlier) > 0 {
			a.Began = earlier[len(earlier)-1].Retry
		}
		all[e.Step] = append(all[e.Step], a)
	}
	return all
}

func (m *manager) executing(id string) (steps []StepInfo) {
	for _, a := range m.monitor.Running(m.caller(id)) {
		steps = append(steps, StepInfo{Name: a.Task, Kind: KindStep, Began: a.Since.UTC(), Failures: a.Number - 1})
	}
	slices.SortFunc(steps, StepInfo.compare)
	return steps
}

// Statuses returns all statuses, with the final ones last.
func Statuses() []Status { return slices.Clone(statuses) }
