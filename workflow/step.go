package workflow

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/basics/codecwait"
	"github.com/troupe-go/troupe/internal/basics/erased"
	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/persist"
	"github.com/troupe-go/troupe/store"
)

// Step runs f, stores its result under name and returns that. f may have any effect. It runs at least
// once, so pass entity.TaskKey(ctx) to an outside service as the idempotency key.
//
// Errors are retried as those of an entity.Task, with the options entity.Attempts, RetryFor, Backoff
// and Timeout. entity.Limit.For makes each attempt wait for a permit.
//
// A panic stalls the run. A cancellation waits for a step that has begun, unless that has
// the option entity.Interruptible.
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
	policy, invalid := w.f.def.stepPolicy(options)
	if err != nil || invalid != nil {
		w.stall(fmt.Errorf("step %q: %w", name, cmp.Or(err, invalid)))
	}
	custom := w.f.def.sealer != nil
	s, err := w.perform(&op{name: name, kind: KindStep, policy: policy, settling: newSettling(policy), do: func(ctx context.Context) ([]byte, error) {
		r, err := f(ctx)
		if err != nil {
			return nil, persist.Portable(err, false)
		}
		if !custom {
			return encodeResult(codec, r)
		}
		return nil, &codecwait.Unencoded{Encode: func() ([]byte, error) { return encodeResult(codec, r) }}
	}})
	if err == nil {
		w.decode(s, codec, into)
	}
	return err
}

func encodeResult(c *erased.Codec, from any) ([]byte, error) {
	data, err := encode(c, "result", from)
	if err != nil && !codecwait.Is(err) {
		return nil, unstorable{err}
	}
	return data, err
}

// An unstorable is the error of a step that has succeeded, but whose result cannot be stored.
type unstorable struct{ error }

func (w Ctx) decode(s *step, c *erased.Codec, into any) {
	w.checkDecoded(s, w.read("a step's result", c, s.result(), into))
}

// read decodes a stored value, and reports the fields that this version of the code ignores.
func (w Ctx) read(in string, c *erased.Codec, data []byte, into any) error {
	unknown := false
	err := w.awaitCodec(func() (err error) {
		unknown, err = c.Decode(data, into)
		return err
	})
	if unknown {
		observe.Of(w.f.node).Unknown.Add(w.f.node.Log(), TypePrefix+w.f.def.name, in, c.Dropped(data))
	}
	return err
}

func (w Ctx) checkDecoded(s *step, err error) {
	if err != nil {
		w.stall(fmt.Errorf("decode the stored result of %q: %w", s.Step, err))
	}
}

// Call calls a method of a durable entity, as an entity.Request does: it is applied once, however long
// the run is interrupted. Its result or error is stored under name. It waits while the callee retries it.
//
// It fails only if the callee rejects it, if an outage uses up the callee's entity.Attempts, or if an operator
// sets it aside. If the callee gives up for another reason, such as a panic, the run stalls.
func Call[S, A, R any](w Ctx, name string, method entity.Op[S, A, R], id string, arg A) (r R, err error) {
	var decode func(entity.Raw) (R, error)
	err = w.call(name, id, func(result *entity.Raw) (call entity.Encoded, err error) {
		if result == nil {
			call, decode, err = method.Encode(arg)
		} else {
			r, err = decode(*result)
		}
		return call, err
	})
	return r, err
}

// A callCodec encodes a call if result is nil, and afterwards decodes its result. It is one function because
// applications compile it for each of their calls.
type callCodec func(result *entity.Raw) (entity.Encoded, error)

// call is [Call] for any types.
func (w Ctx) call(name, id string, codec callCodec) error {
	o := &op{name: name, kind: KindCall, id: id}
	invalid := w.awaitCodec(func() (err error) {
		o.call, err = codec(nil)
		return err
	})
	s, err := w.send(o, invalid)
	if err != nil {
		return err
	}
	w.checkDecoded(s, invalid)
	w.checkDecoded(s, w.awaitCodec(func() error {
		_, err := codec(new(entity.Raw(s.end.Result)))
		return err
	}))
	return nil
}

// send performs a call or a child. One that cannot be sent is an error of the step, because its ID
// and its argument may come from the input.
func (w Ctx) send(o *op, invalid error) (*step, error) {
	w.f.enter(w.b)
	switch {
	case w.f.h.steps[w.prefix+o.name] != nil:
	case invalid != nil:
		return nil, invalid
	case o.id == "" || len(o.id) > store.MaxKey:
		return nil, fmt.Errorf("%w: the ID of %q has %d bytes, not 1 to %d", store.ErrBadArgument, o.name, len(o.id), store.MaxKey)
	case len(o.call.Arg) > entity.MaxTaskData:
		return nil, fmt.Errorf("%w: the argument of %q has %d bytes, limit %d", persist.ErrTooLarge, o.name, len(o.call.Arg), entity.MaxTaskData)
	}
	s, err := w.perform(o)
	if c := w.f.h.cancel; c != nil && c.Error != nil && c.order < s.end.order && !w.b.undo && errors.Is(err, ErrCancelled) {
		err = fmt.Errorf("%w; %w", err, ErrDeadline) // a child knows only that it was cancelled
	}
	return s, err
}

// Child starts a run of another workflow and waits for its result. If that run exists with the same
// input, Child waits for it, or returns the result that it has. See [Ctx.ChildID] for an ID that no other run uses.
// A run that was stopped because its last parent no longer wanted it is replaced by a new one.
//
// A cancellation is passed on, and Child then returns the child's outcome. If another parent still waits
// for the child, or it was also started by other means, it goes on and Child returns [ErrCancelled].
func Child[I, R any](w Ctx, name string, child *Workflow[I, R], id string, input I) (r R, err error) {
	err = w.child(name, child.def, id, &input, &r)
	return r, err
}

// Detach starts a run of another workflow, once, and returns when that is stored. The run is independent:
// it outlives this one, and is not cancelled or terminated with it.
func Detach[I, R any](w Ctx, name string, workflow *Workflow[I, R], id string, input I) error {
	return w.child(name, workflow.def, id, &input, nil)
}

// child is [Child] with pointers to the input and the result, or [Detach] without a result.
func (w Ctx) child(name string, child *definition, id string, input, result any) error {
	f := w.f
	f.enter(w.b)
	o := &op{name: name, kind: KindDetach, id: id}
	data, err := w.convert(func() ([]byte, error) { return child.encodeInput(input) })
	request := startRequest{Input: data}
	if result != nil {
		start := w.childStart(name, data)
		o.kind, o.repeats, request = KindChild, start.Repeats, start.request()
	}
	if err == nil {
		request.Empties = child.inputs.Empties(input)
		o.call, err = child.runs.encodeStart(request)
	}
	if child.name == f.def.name && id == f.id {
		err = fmt.Errorf("%w: a run cannot be its own child", entity.ErrCycle)
	}
	s, err := w.send(o, err)
	if err == nil && result != nil {
		w.decode(s, child.results, result)
	}
	return err
}

func (w Ctx) childStart(name string, input []byte) childStart {
	h := w.f.h
	start := childStart{parent: parentOf(w.f.def.name, w.f.id, h, w.prefix+name), payload: payload{Input: input}}
	if dropped := h.resets[start.Step]; dropped != nil {
		start.Again, start.Whole, start.Repeats = true, dropped.Whole, dropped.Repeats
	}
	if h.start.Repeats {
		start.Supersedes = h.start.firstStart()
	}
	return start
}

// Sleep waits for d from the time that the run first reaches it. Its only error is [ErrCancelled].
func Sleep(w Ctx, name string, d time.Duration) error {
	_, err := w.perform(&op{name: name, kind: KindSleep, duration: d})
	return err
}

// Now returns the time, in UTC, at which the run first reached it. That is stored under name, so a replay
// gets the same. It also works after a cancellation.
func Now(w Ctx, name string) time.Time {
	s, _ := w.perform(&op{name: name, kind: KindNow}) // it has no error
	return timeOf(s.end.Began)
}
