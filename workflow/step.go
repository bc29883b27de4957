package workflow

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/erased"
	"github.com/troupe-go/troupe/internal/observe"
	"github.com/troupe-go/troupe/persist"
	"github.com/troupe-go/troupe/store"
)

// Step runs f, stores its result under name and returns that. f may have any effect. It runs at least
// once, so pass entity.TaskKey(ctx) to an outside service as the idempotency key.
//
// Errors are retried as those of an entity.Task, with the options entity.Attempts, RetryFor, Backoff
// and Timeout. A panic stalls the run. A step that has begun is not interrupted by a cancellation.
func Step[R any](w Ctx, name string, f func(context.Context) (R, error), options ...entity.Option) (r R, err error) {
	err = w.step(name, erased.TypeFor[R](), &r, options, func(ctx context.Context) (any, error) {
		r, err := f(ctx)
		return &r, err
	})
	return r, err
}

// step is [Step] with pointers to the result.
func (w Ctx) step(name string, result erased.Type, into any, options []entity.Option, f func(context.Context) (any, error)) error {
	codec, err := w.f.def.stepCodec(result)
	policy, invalid := entity.PolicyOf(options)
	if err != nil || invalid != nil {
		w.stall(fmt.Errorf("step %q: %w", name, cmp.Or(err, invalid)))
	}
	s, err := w.perform(&op{name: name, kind: KindStep, policy: policy, do: func(ctx context.Context) ([]byte, error) {
		r, err := f(ctx)
		if err != nil {
			return nil, persist.Portable(err, false)
		}
		data, err := encode(codec, "result", r)
		if err != nil {
			return nil, unstorable{err}
		}
		return data, nil
	}})
	if err == nil {
		w.decode(s, codec, into)
	}
	return err
}

// An unstorable is the error of a step that has succeeded, but whose result cannot be stored.
type unstorable struct{ error }

func (w Ctx) decode(s *step, c *erased.Codec, into any) {
	w.checkDecoded(s, w.read("a step's result", c, w.f.h.result(s), into))
}

// read decodes a stored value, and reports the fields that this version of the code ignores.
func (w Ctx) read(in string, c *erased.Codec, data []byte, into any) error {
	unknown, err := c.Decode(data, into)
	if unknown {
		observe.Of(w.f.node).Unknown.Add(w.f.node.Log(), TypePrefix+w.f.def.name, in, c.Dropped(data))
	}
	return err
}

func (w Ctx) checkDecoded(s *step, err error) {
	if err != nil {
		w.stall(fmt.Errorf("decode the stored result of %q: %w", s.first.Step, err))
	}
}

// Call calls a method of a durable entity, as an entity.Request does: it is applied once, however long
// the run is interrupted. Its result or error is stored under name.
func Call[S, A, R any](w Ctx, name string, method entity.Op[S, A, R], id string, arg A) (r R, err error) {
	call, decodeResult, err := method.Encode(arg)
	err = w.call(name, call, id, err, func(data entity.Raw) (err error) {
		r, err = decodeResult(data)
		return err
	})
	return r, err
}

// call is [Call] for an encoded call, or the error of its encoding.
func (w Ctx) call(name string, call entity.Encoded, id string, invalid error, decode func(entity.Raw) error) error {
	s, err := w.send(&op{name: name, kind: KindCall, call: call, id: id}, invalid)
	if err == nil {
		w.checkDecoded(s, decode(s.last.Data))
	}
	return err
}

// send performs a call or a child. One that cannot be sent is an error of the step, because its ID
// and its argument may come from the input.
func (w Ctx) send(o *op, invalid error) (*step, error) {
	switch w.f.enter(w.b); {
	case w.f.h.steps[o.name] != nil:
	case invalid != nil:
		return nil, invalid
	case o.id == "" || len(o.id) > store.MaxKey:
		return nil, fmt.Errorf("%w: the ID of %q has %d bytes, not 1 to %d", store.ErrBadArgument, o.name, len(o.id), store.MaxKey)
	case len(o.call.Arg) > entity.MaxTaskData:
		return nil, fmt.Errorf("%w: the argument of %q has %d bytes, limit %d", persist.ErrTooLarge, o.name, len(o.call.Arg), entity.MaxTaskData)
	}
	return w.perform(o)
}

// Child starts a run of another workflow and waits for its result. If that run exists with the same
// input, Child waits for it. A cancellation is passed on, and Child then returns the child's outcome.
func Child[I, R any](w Ctx, name string, child *Workflow[I, R], id string, input I) (r R, err error) {
	err = w.child(name, child.def, id, &input, &r)
	return r, err
}

// child is [Child] with pointers to the input and the result.
func (w Ctx) child(name string, child *definition, id string, input, result any) error {
	w.f.enter(w.b)
	var call entity.Encoded
	data, err := child.encodeInput(input)
	if err == nil {
		parent := event{Kind: attached, Type: TypePrefix + w.f.def.name, Entity: []byte(w.f.id), Step: name, Began: w.f.h.log[0].At}
		call, err = child.runs.encodeStart(startRequest{data, &parent})
	}
	if child.name == w.f.def.name && id == w.f.id {
		err = fmt.Errorf("%w: a run cannot be its own child", entity.ErrCycle)
	}
	s, err := w.send(&op{name: name, kind: KindChild, call: call, id: id}, err)
	if err == nil {
		w.decode(s, child.results, result)
	}
	return err
}

// Sleep waits for d from the time that the run first reaches it. Its only error is [ErrCancelled].
func Sleep(w Ctx, name string, d time.Duration) error {
	_, err := w.perform(&op{name: name, kind: KindSleep, duration: d})
	return err
}

// A Signal is a kind of message to runs, with a value of type V.
type Signal[V any] struct{ core signalKind }

// A signalKind is a [Signal] of any type. Its values are pointers.
type signalKind struct {
	name   string
	values *erased.Codec
	err    error
}

// NewSignal declares a signal. Its name has letters, digits, - _ and dots. Its value is encoded as
// CBOR.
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
	if err == nil {
		w.decode(stored, s.values, into)
	}
	return err
}

// A Recipient is the [Runs] of any workflow.
type Recipient interface{ manager() *Manager }

// Send returns once the signal is stored with the run. It returns [ErrNotFound] before the run's start
// and [ErrFinished] after its end. To retry safely, use entity.WithKey.
//
// With the Ctx of a durable entity it does not wait: the signal is part of that method's commit, and
// becomes a dead letter if it is refused.
func (s *Signal[V]) Send(ctx context.Context, to Recipient, id string, v V) error {
	return s.core.send(ctx, to, id, &v)
}

func (s *signalKind) send(ctx context.Context, to Recipient, id string, v any) error {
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
	return m.core.signal(ctx, id, event{Name: s.name, Data: data})
}

// A Future is the result of a branch.
type Future[R any] struct {
	b     *branch
	value R
	err   error
}

// Go starts a branch, which must use the Ctx that it is given. The branches' steps run in parallel,
// but their own code runs one branch at a time, in an order that may differ in a replay. When the
// function returns, the remaining branches are cancelled and awaited.
func Go[R any](w Ctx, f func(Ctx) (R, error)) *Future[R] {
	future := new(Future[R])
	future.b = w.fork(func(w Ctx) { future.value, future.err = f(w) })
	return future
}

func (w Ctx) fork(f func(Ctx)) *branch {
	w.f.enter(w.b)
	return w.f.spawn(w.b, func(b *branch) { f(Ctx{w.f, b}) })
}

// Get waits for the branch and returns its result.
func (f *Future[R]) Get(w Ctx) (R, error) {
	w.join(f.b)
	return f.value, f.err
}

// A Branch is a *[Future] of any type.
type Branch interface{ branch() *branch }

func (f *Future[R]) branch() *branch { return f.b }

// Race waits until one of the branches has returned, stores its index under name, and cancels the
// others. Keep their order while runs are in progress.
func Race(w Ctx, name string, branches ...Branch) (winner int) {
	o := &op{name: name, kind: KindRace}
	for _, b := range branches {
		o.branches = append(o.branches, b.branch())
	}
	if len(branches) == 0 {
		w.stall(fmt.Errorf("race %q has no branches", name))
	}
	s, _ := w.perform(o) // a cancellation reaches the branches instead
	if winner = s.last.Number; winner >= len(branches) {
		w.stall(fmt.Errorf("race %q was won by branch %d, but now has %d branches", name, winner, len(branches)))
	}
	for i, b := range o.branches {
		b.cancelled = b.cancelled || i != winner
	}
	return winner
}
