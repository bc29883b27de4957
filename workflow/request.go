package workflow

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/basics/extension"
	"github.com/troupe-go/troupe/internal/entities/work"
	"github.com/troupe-go/troupe/internal/operations/console"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/wire"
)

// Request starts a run with the commit of a durable entity's method, and later calls done on that entity with
// the run's result or error, once. If the run exists with the same input, Request waits for it. With another
// input, the result is [ErrOtherInput].
//
// Passing the TaskID to entity.Ctx.CancelTask drops the result, but does not cancel the run. After an error,
// nothing is started. If the workflow has a codec other than CBOR or JSON, the entity must have the same.
func Request[S, I, R, X any](c entity.Ctx, workflow *Workflow[I, R], id string, input I, done entity.Op[S, entity.Result[R], X]) (entity.TaskID, error) {
	var receiver string
	if done != nil {
		receiver, _, _ = done.Describe()
	}
	call, err := encodeRequest(c, workflow.def, id, &input, receiver)
	if err != nil {
		return "", err
	}
	// SendEncoded calls this function only to learn the method's name.
	return entity.SendEncoded(c, call, id, func(ctx context.Context, to *entity.Client[S], id string, r entity.Result[entity.Raw]) (entity.None, error) {
		_, err := done(ctx, to, id, entity.Result[R]{Err: r.Err})
		return none, err
	}), nil
}

// requestMethod is stored.
const requestMethod = "start-for-entity"

func encodeRequest(c entity.Ctx, def *definition, id string, input any, receiver string) (call entity.Encoded, _ error) {
	to, codec := console.Find(c.Value(work.ComponentsKey{}).(work.Components), receiver), cmp.Or(def.codec, wire.CBOR).Name()
	switch {
	case def.runs.on(c) == nil:
		return call, errNotJoined
	case id == "" || len(id) > store.MaxKey:
		return call, fmt.Errorf("%w: a run's ID has 1 to %d bytes", store.ErrBadArgument, store.MaxKey)
	case to == nil:
		return call, fmt.Errorf("%w: the method for the result is nil, or of another type", entity.ErrUnknownMethod)
	case codec != to.Codec && codec != wire.CBOR.Name() && codec != wire.JSON.Name():
		return call, fmt.Errorf("workflow: a result in the codec %q can only go to a type with the same codec", codec)
	}
	data, err := def.encodeInput(input)
	if err != nil {
		return call, err
	}
	call, err = def.runs.encodeStart(startRequest{Input: data, Empties: def.inputs.Empties(input)})
	call.Method = requestMethod
	return call, err
}

// An entityRequest has a startRequest as its argument.
type entityRequest work.Request[entity.TaskID]

// startForEntity starts a run, and makes an entity wait for it like a parent that does not own it.
func startForEntity(c command, r entityRequest) (entity.None, error) {
	var start startRequest
	err := wire.CBOR.Decode(r.Arg, &start)
	if err != nil && !errors.Is(err, wire.ErrUnknownFields) {
		return none, err
	}
	extension.ActAs(c.c, r.Caller)
	requester := parent{Type: r.Type, ID: string(r.Entity), Step: string(r.ID), Task: r.ID, Method: r.Method, Caller: r.Caller}
	start.Parent = new(encodeEvent(&attached{parent: requester}))
	_, err = c.start(start)
	switch {
	case errors.Is(err, ErrOtherInput) || errors.Is(err, ErrFull):
		return none, tellEntity(c, &requester, nil, wire.AppendError(nil, err))
	case err == nil && c.h.family.owned() && !c.h.status.Finished() && !abandoned(c.h):
		c.emit(new(kept))
	}
	return none, err
}

func tellEntity(c command, parent *parent, data, failure []byte) error {
	result := work.Result[entity.TaskID]{ID: parent.Task, Codec: cmp.Or(c.m.kind.codec, wire.CBOR).Name(), Value: data, Error: failure}
	arg, err := wire.CBOR.Append(nil, result)
	if err != nil {
		return err
	}
	defer extension.ActAs(c.c, extension.CallerOf(c.c))
	extension.ActAs(c.c, parent.Caller)
	entity.SendEncoded[history](c.c, entity.Encoded{Type: parent.Type, Method: work.ResultPrefix + parent.Method, Arg: arg}, parent.ID, nil)
	return nil
}
