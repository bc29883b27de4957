package workflow

import (
	"context"
	"time"

	"github.com/troupe-go/troupe/internal/basics/erased"
)

// A Signal is a kind of message to runs, with a value of type V.
type Signal[V any] struct{ core signalKind }

// A signalKind is a [Signal] of any type. Its values are pointers.
type signalKind struct {
	name   string
	values *erased.Codec
	err    error
}

// NewSignal declares a signal. Its name has letters, digits, - _ and dots. Its value is encoded as
// CBOR, and then encrypted if the workflow's [Codec] encrypts.
func NewSignal[V any](name string) *Signal[V] {
	values, err := erased.NewCodec[V](name, nil)
	return &Signal[V]{signalKind{name, values, err}}
}

// Name returns the signal's name.
func (s *Signal[V]) Name() string { return s.core.name }

// Wait takes the oldest signal of this kind, even one that was sent before. After timeout, which may
// be entity.Forever, it returns [ErrTimeout].
func (s *Signal[V]) Wait(w Ctx, name string, timeout time.Duration) (v V, err error) {
	err = s.core.wait(w, name, timeout, &v)
	return v, err
}

func (s *signalKind) wait(w Ctx, name string, timeout time.Duration, into any) error {
	if s.err != nil {
		w.stall(s.err)
	}
	stored, err := w.perform(&op{name: name, kind: KindSignal, signal: s.name, duration: timeout})
	if err != nil {
		return err
	}
	data, err := w.convert(func() ([]byte, error) { return payloads{w.f.def}.openSignal(stored.signal.Codec, stored.signal.Value) })
	w.checkDecoded(stored, err)
	w.checkDecoded(stored, w.read("a step's result", s.values, data, into))
	return nil
}

// A Recipient is the [Runs] of any workflow.
type Recipient interface{ manager() *Manager }

// Send returns once the signal is stored with the run, behind all that were committed before. It returns
// [ErrNotFound] before the run's start, [ErrFinished] after its end without [StartOnSignal], and [ErrFull] if the run has 1,000
// signals of this kind that it has not taken. To retry safely, use entity.WithKey.
//
// With the Ctx of a durable entity it does not wait: the signal is part of that method's commit. It
// waits for room, and becomes a dead letter if it is refused.
func (s *Signal[V]) Send(ctx context.Context, to Recipient, id string, v V) error {
	return s.core.send(ctx, to, id, &v, nil)
}

// SendOrStart is [Signal.Send], but starts the run first if it does not exist, in the same commit. input
// must have the type of the workflow's input. It is ignored if the run exists. A finished run refuses the signal,
// unless the workflow has the option [StartOnSignal].
func (s *Signal[V]) SendOrStart(ctx context.Context, to Recipient, id string, input any, v V) error {
	return s.core.send(ctx, to, id, &v, &input)
}

// send starts the run too, unless input is nil.
func (s *signalKind) send(ctx context.Context, to Recipient, id string, v any, input *any) error {
	if s.err != nil {
		return s.err
	}
	data, err := encode(s.values, "signal", v)
	if err != nil {
		return err
	}
	m := to.manager()
	if m == nil {
		return errNotJoined
	}
	e := signalMessage{Name: s.name, Value: data, Empties: s.values.Empties(v)}
	if input != nil {
		return m.core.signalOrStart(ctx, id, e, *input)
	}
	return m.core.signal(ctx, id, e)
}
