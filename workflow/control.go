package workflow

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/basics/codecwait"
	"github.com/troupe-go/troupe/internal/entities/engine"
	"github.com/troupe-go/troupe/internal/operations/console"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/wire"
)

var errNoID = fmt.Errorf("%w: a run needs an ID", store.ErrBadArgument)

// control sends the commands of a [Manager] to the runs' entities.
type control struct{ *manager }

// send calls a run's entity, or inside a method posts the call with its commit.
func send[A, R any](ctx context.Context, m *manager, method entity.Op[history, A, R], id string, arg A) (r R, err error) {
	if len(id) > store.MaxKey {
		return r, fmt.Errorf("%w: a run's ID has at most %d bytes", store.ErrBadArgument, store.MaxKey)
	}
	if entity.InMethod(ctx) {
		return r, method.SendDurable(ctx, m.client, id, arg)
	}
	return method(ctx, m.client, id, arg)
}

// order is send for a run that must exist.
func order[A any](ctx context.Context, m *manager, method entity.Op[history, A, entity.None], id string, arg A) error {
	return m.onceStarted(ctx, id, func() error {
		_, err := send(ctx, m, method, id, arg)
		return err
	})
}

func (c control) start(ctx context.Context, id string, r startRequest) error {
	if id == "" {
		return errNoID
	}
	_, err := send(entity.WithKey(ctx, ""), c.manager, c.kind.start, id, r)
	return err
}

func (c control) signal(ctx context.Context, id string, e signalMessage) error {
	if !entity.InMethod(ctx) && len(id) <= store.MaxKey {
		// This also waits for a start that is still in the inbox.
		if err := c.exists(ctx, id); err != nil {
			return err
		}
		if err := c.mail.awaitDelivery(ctx, id); err != nil {
			return err
		}
	}
	sealed, err := payloads{c.declared.Load()}.sealSignal(e, c.node.Log())
	if err != nil {
		return err
	}
	r, err := send(ctx, c.manager, c.kind.signalFor(sealed), id, sealed.encode())
	if sealed.Codec != "" && errors.Is(err, entity.ErrKeyReused) {
		r, err = send(ctx, c.manager, c.kind.signal, id, e.encode()) // the first attempt was not encrypted
	}
	if err != nil {
		return err
	}
	return c.confirm(ctx, id, r)
}

func (c control) signalOrStart(ctx context.Context, id string, e signalMessage, input any) error {
	def := c.declared.Load()
	typed := def.input.New()
	given := reflect.ValueOf(input)
	switch {
	case def.retired:
		return errNotJoined
	case id == "":
		return errNoID
	case given.IsValid() && given.Type().AssignableTo(def.input.Type):
		reflect.ValueOf(typed).Elem().Set(given)
	case given.IsValid() || !slices.Contains([]reflect.Kind{reflect.Pointer, reflect.Slice, reflect.Map}, def.input.Kind()):
		return fmt.Errorf("%w: the input of workflow %q has the type %v, not %T", store.ErrBadArgument, def.name, def.input.Type, input)
	}
	data, err := def.encodeInput(typed)
	sealed := e
	if err == nil {
		sealed, err = payloads{def}.sealSignal(e, c.node.Log())
	}
	if err == nil && !entity.InMethod(ctx) {
		err = c.mail.awaitDelivery(ctx, id)
	}
	if err != nil {
		return err
	}
	request := signalOrStart{data, sealed.encode(), def.inputs.Empties(typed)}
	r, err := send(ctx, c.manager, c.kind.signalOrStart, id, request)
	if errors.Is(err, entity.ErrKeyReused) && def.sealer != nil {
		request.Signal = e.encode()
		r, err = c.retryInTheClear(ctx, id, request)
	}
	if err != nil {
		return err
	}
	return c.confirm(ctx, id, r)
}

// retryInTheClear repeats a call whose key is in use as it was made before the workflow's codec encrypted the
// signal, or the input too. The entity only compares it.
func (c control) retryInTheClear(ctx context.Context, id string, request signalOrStart) (receipt, error) {
	plain, err := payloads{c.declared.Load()}.plainInputs(request.Input)
	if err != nil {
		return receipt{}, err
	}
	for _, input := range append([][]byte{request.Input}, plain...) {
		request.Input = input
		r, err := send(ctx, c.manager, c.kind.signalOrStart, id, request)
		differs := errors.Is(err, entity.ErrKeyReused) || errors.Is(err, wire.ErrUndecodable) && !codecwait.Is(err)
		if !differs {
			return r, err
		}
	}
	return receipt{}, entity.ErrKeyReused
}

// confirm returns [ErrFinished] if a timer that was due at a signal's arrival ends the run without it. If
// the run does not get to that timer in a few seconds, the signal stays accepted.
func (c control) confirm(ctx context.Context, id string, r receipt) error {
	if r.Token == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	for u, err := range c.kind.verdict.Watch(ctx, c.client, id, r, 0) {
		if errors.Is(err, ErrFinished) {
			return ErrFinished
		} else if err != nil || u.Value || u.Deleted {
			break
		}
	}
	return nil
}

func (c control) cancel(ctx context.Context, id string) error {
	return order(ctx, c.manager, c.kind.cancel, id, none)
}

func (c control) retry(ctx context.Context, id string) error {
	return order(ctx, c.manager, c.kind.retry, id, none)
}

func (c control) wake(ctx context.Context, id string) error {
	return order(ctx, c.manager, c.kind.wake, id, none)
}

const maxReason = 1000

func (c control) terminate(ctx context.Context, id, reason string) error {
	reason = string([]rune(fmt.Sprintf("%.*s", maxReason, reason))) // valid UTF-8
	err := order(ctx, c.manager, c.kind.terminate, id, reason)
	ended := err == nil || errors.Is(err, ErrFinished) // an earlier call may have failed to withdraw
	if !ended || entity.InMethod(ctx) {
		return err
	}
	if failed := c.withdraw(ctx, id); failed != nil {
		return fmt.Errorf("the run has ended, but its requests to types that no member has were not withdrawn; repeat the call: %w", failed)
	}
	return err
}

// withdraw takes back the requests of a run that no member can answer.
func (c control) withdraw(ctx context.Context, id string) error {
	h, err := c.peek(ctx, id)
	if errors.Is(err, ErrNotFound) { // it was deleted meanwhile
		return nil
	} else if err != nil || !h.status.Finished() {
		return err
	}
	_, err = c.mail.withdraw(ctx, slices.Collect(maps.Values(h.tasks)))
	return err
}

func (c control) delete(ctx context.Context, id string) error {
	if entity.InMethod(ctx) {
		return order(ctx, c.manager, c.kind.delete, id, none)
	}
	err := c.terminate(entity.WithKey(ctx, ""), id, "it was deleted")
	damaged := engine.IsDamage(err)
	if damaged { // it cannot handle its pending messages first
		err = console.Find(c.node.Component, c.mail.typ).Repairer.Replace(ctx, id, console.AnySeq, nil)
	}
	if err != nil && !errors.Is(err, ErrFinished) && !errors.Is(err, ErrNotFound) {
		return err
	}
	if err := c.mail.awaitDelivery(ctx, id); err != nil { // so that none reaches a new run
		return err
	}
	if !damaged {
		_, err = send(ctx, c.manager, c.kind.delete, id, none)
	}
	if err != nil && !errors.Is(err, ErrNotFound) {
		return err
	}
	return cmp.Or(c.mail.discardDeadLetters(ctx, id), err)
}

func (c control) restart(ctx context.Context, id string, o restartOptions) (repeated []StepInfo, err error) {
	if o.dryRun || !entity.InMethod(ctx) {
		repeated, err = c.repeatedBy(ctx, id, o)
	}
	if o.dryRun {
		return repeated, err
	}
	// The entity decides, and recognizes a repeat by its key.
	if o.keys == nil {
		err = order(ctx, c.manager, c.kind.restart, id, o.restartRequest)
	} else {
		err = order(ctx, c.manager, c.kind.restartWithKeys, id, keyedRestart{o.restartRequest, o.keys})
	}
	if err != nil {
		return nil, err
	}
	return repeated, nil
}

func (c control) repeatedBy(ctx context.Context, id string, o restartOptions) ([]StepInfo, error) {
	h, err := c.history(ctx, id)
	if err != nil {
		return nil, err
	}
	p, err := planRestart(h, o.restartRequest)
	if err != nil {
		return nil, err
	}
	p.keys = o.keys
	children, doubts, err := c.checkChildren(ctx, id, p)
	if err != nil {
		return nil, err
	}
	repeated := stepsOf(h.steps, func(s *step) bool {
		startsAnother := s.Kind == KindDetach && s.succeeded() && p.drops(s) && s.call().ID == childID(c.kind.name, id, h, s.Step)
		return p.repeats(s) || children[s] || startsAnother
	})
	return append(repeated, doubts...), nil
}
