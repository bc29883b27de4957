package workflow

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/basics/erased"
	"github.com/troupe-go/troupe/internal/entities/runhook"
	"github.com/troupe-go/troupe/internal/entities/work"
	"github.com/troupe-go/troupe/internal/operations/console"
)

var _ runhook.Workflow = runHook{}

// runHook implements runhook.Workflow.
type runHook struct{}

func (runHook) Step(ctx any, name string, result erased.Type, options []entity.Option) runhook.Step {
	w := ctx.(Ctx)
	w.f.enter(w.b)
	def, h := w.f.def, w.f.h
	codec, err := def.stepCodec(result)
	policy, invalid := entity.PolicyOf(def.stepOptions(options))
	if own, _ := entity.PolicyOf(def.stepOptions(append([]entity.Option{entity.Uninterruptible()}, options...))); own.Interruptible {
		invalid = errors.New("a transaction cannot be Interruptible, because its outcome would be unknown")
	}
	if err != nil || invalid != nil {
		w.stall(fmt.Errorf("step %q: %w", name, cmp.Or(err, invalid)))
	}
	described := runhook.Step{
		Node: w.f.node, Workflow: def.name, Run: w.f.id, Name: w.prefix + name, Policy: policy, Codec: codec,
		Generation: h.generation, Length: int64(len(h.log)), OpenAt: timeOf(h.log[len(h.log)-1].head().At),
	}
	if s := h.open[described.Name]; s != nil && !s.unstorable() {
		described.Tried = runhook.Attempts{Began: timeOf(s.began()), Ended: timeOf(s.last().At), Err: s.err()}
	}
	return described
}

func (runHook) Read(ctx context.Context, n work.Node, workflow, id string) (runhook.States, error) {
	typ := TypePrefix + workflow
	m := slot(n.Component, workflow).Load()
	if m == nil || console.Find(n.Component, typ) == nil {
		return nil, errNotJoined
	}
	h, err := m.peek(ctx, id)
	if err != nil && !errors.Is(err, ErrNotFound) {
		return nil, err
	}
	return func(step, key string) runhook.State {
		if h == nil || key != stepKey(n.Name(), typ, id, h, step) {
			return runhook.Over
		}
		switch s := h.steps[step]; {
		case s.succeeded():
			return runhook.Over
		case s.done() || h.status.Finished():
			return runhook.Stopped
		}
		return runhook.Open
	}, nil
}

func (w *Workflow[I, R]) definition() *definition { return w.def }

func (runHook) EncodeStart(workflow, input any) (entity.Encoded, error) {
	def := workflow.(interface{ definition() *definition }).definition()
	data, err := def.encodeInput(input)
	if err != nil {
		return entity.Encoded{}, err
	}
	return def.runs.encodeStart(startRequest{Input: data, Empties: def.inputs.Empties(input)})
}

func (runHook) Undeclared(n work.Node) map[string]any {
	lists := map[string]any{}
	for _, w := range watchUndeclared(n).latest() {
		lists[w.name] = storedRuns{listing{n, TypePrefix + w.name}}
	}
	return lists
}

func (runHook) Stall(err error) error { return unstorable{err} }

// A settling passes a cancellation to a step that ends itself, because it must first make sure that it has had
// no effect. It is nil for other steps.
type settling struct {
	stopping  context.Context
	stop      context.CancelCauseFunc
	attempted bool // an attempt has begun since the request, so the next one waits for its backoff
}

func newSettling(p work.Policy) *settling {
	if !p.Settles {
		return nil
	}
	s := new(settling)
	s.stopping, s.stop = context.WithCancelCause(context.Background())
	return s
}

// request asks the step to end with an error. The wrapper tells that from the same error of the step's function.
func (s *settling) request(cancelled error) { s.stop(fmt.Errorf("%w", cancelled)) }

func (s *settling) requested() bool { return s != nil && s.stopping.Err() != nil }

// beginAttempt returns the attempt's work.Attempt.Stopping.
func (s *settling) beginAttempt() context.Context {
	if s == nil {
		return nil
	}
	s.attempted = s.requested()
	return s.stopping
}

// confirmedBy reports whether an attempt's error says that the step has ended as requested.
func (s *settling) confirmedBy(err error) bool {
	return s.requested() && errors.Is(err, context.Cause(s.stopping))
}
