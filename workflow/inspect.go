package workflow

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/troupe-go/troupe/internal/operations/console"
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
	TargetID string // the exact ID of a callee or a child, which Target may shorten
	Result   Payload
	Retried  []Attempt // the first and the last four of the failed attempts that were retried
}

// An Attempt is a failed attempt of a step.
type Attempt struct {
	Number int       `json:"number"`
	Began  time.Time `json:"began"` // after the first attempt, when it was due; Ended if that is not kept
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
	if errors.Is(err, ErrNotFound) { // not for long, because it must work while the run's node is down
		brief, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		_ = m.mail.awaitDelivery(brief, id) // a method may have committed its start
		h, err = m.peek(ctx, id)
	}
	if err != nil {
		return Detail{}, err
	}
	codec := cmp.Or(m.kind.codec, wire.CBOR).Name()
	d := Detail{Input: Payload{h.start.Input, codec}, Result: Payload{Codec: codec}}
	if h.outcome != nil {
		d.Result.Data = h.outcome.Result
	}
	d.Run, err = m.summarize(h)
	if h.status == Stalled {
		d.Since = timeOf(h.stall.At)
	}
	unhosted := m.unhosted(ctx, h)
	for i := range d.Pending {
		d.Pending[i].Unhosted = unhosted[d.Pending[i].Name]
	}
	for _, info := range stepsOf(h.steps, func(*step) bool { return true }) {
		s := h.steps[info.Name]
		info.Unhosted = unhosted[info.Name]
		detail := StepDetail{StepInfo: info, TargetID: s.call().ID, Retried: attemptsOf(s)}
		if s.succeeded() {
			detail.Result = Payload{s.result(), m.codecOf(s)}
		}
		d.Steps = append(d.Steps, detail)
	}
	slices.SortStableFunc(d.Steps, func(a, b StepDetail) int {
		return cmp.Or(a.Began.Compare(b.Began), h.steps[a.Name].last().order-h.steps[b.Name].last().order)
	})
	if e := h.executions.parked; e != nil && h.steps[e.Step] == nil {
		d.Steps = append(d.Steps, StepDetail{StepInfo: withLimited(nil, e.Step, e.Limit, e.Since)[0]})
	}
	for _, e := range h.signals.all() {
		d.Signals = append(d.Signals, QueuedSignal{e.Name, timeOf(e.At), Payload{e.Value, signalCodec(e)}})
	}
	return d, err
}

// unhosted returns the names of the pending requests that no member can answer.
func (m *manager) unhosted(ctx context.Context, h *history) map[string]bool {
	names := map[string]bool{}
	for _, s := range h.tasks {
		names[s.Step] = !h.status.Finished() && !m.mail.hosted(ctx, s)
	}
	return names
}

// codecOf returns the codec of a step's result.
func (m *manager) codecOf(s *step) string {
	switch s.Kind {
	case KindSignal:
		return signalCodec(s.signal)
	case KindCall:
		if callee := console.Find(m.node.Component, s.call().Type); callee != nil {
			return callee.Codec
		}
		return ""
	case KindChild:
		return ""
	default:
		return cmp.Or(m.kind.codec, wire.CBOR).Name()
	}
}

func attemptsOf(s *step) (all []Attempt) {
	for i, e := range s.attempts {
		a := Attempt{e.Attempt, timeOf(e.Began), timeOf(e.At), timeOf(e.Due), errorText(e.Error)}
		if i > 0 && all[i-1].Number == e.Attempt-1 && !all[i-1].Retry.IsZero() {
			a.Began = all[i-1].Retry
		} else if i > 0 {
			a.Began = a.Ended
		}
		all = append(all, a)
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
