package workflow

import (
	"errors"
	"fmt"
	"strings"

	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/inbox"
	"github.com/troupe-go/troupe/internal/txoptions"
	"github.com/troupe-go/troupe/wire"
)

const maxParents = 100

// relatives is a command between a run and its parents, children and callees.
type relatives command

// A stopRequest tells a child that a parent no longer wants it. Release 0.3.0 sends an empty one, and
// takes any as a cancellation.
type stopRequest struct {
	Parent    *storedEvent `cbor:"1,keyasint,omitempty"`
	Terminate bool         `cbor:"2,keyasint,omitempty"`
	Reason    string       `cbor:"3,keyasint,omitempty"`
}

// parentEvent identifies a run's step to its child.
func parentEvent(workflow, id string, h *history, step string) *storedEvent {
	return new(encodeEvent(&attached{parent: parent{Type: TypePrefix + workflow, ID: id, Step: step, Started: h.start.At}}))
}

// attach makes a parent wait for the run, which existed before or was started for it.
func (r relatives) attach(request startRequest, existed bool) error {
	c, h, parent := command(r), r.h, request.Parent.parent()
	if request.Again && h.status.Finished() && (h.status != Succeeded || request.Whole) && h.family.owned() {
		p, err := planRestart(h, restartRequest{Beginning: h.status == Succeeded})
		if err != nil {
			p = p.earlier()
		}
		c.restartAs(p)
	}
	switch {
	case h.status.Finished():
		return r.tell(&parent, h.outcome.Result, h.outcome.Error)
	case h.family.index(&parent) >= 0:
		return nil
	case len(h.family.parents) >= maxParents:
		return fmt.Errorf("%w: %d parents wait for it", ErrFull, maxParents)
	case existed && !h.family.hadParent:
		c.emit(new(kept))
	}
	c.emit(&attached{parent: parent})
	return nil
}

// tell ends a parent's step.
func (r relatives) tell(parent *parent, data, failure []byte) error {
	if parent.Task != "" {
		return tellEntity(command(r), parent, data, failure)
	}
	call, _, err := r.m.kind.childEnded.Encode(childResult{parent.Step, parent.Started, data, failure}.encode())
	if err != nil {
		return err
	}
	call.Type = parent.Type
	entity.SendEncoded[history](r.c, call, parent.ID, nil)
	return nil
}

// stopChild tells the child of a step that this run no longer wants it.
func (r relatives) stopChild(s *step, request stopRequest) error {
	request.Parent = parentEvent(r.m.kind.name, r.c.ID(), r.h, s.Step)
	call, _, err := r.m.kind.stop.Encode(request)
	if err != nil {
		return err
	}
	call.Type = s.call().Type
	entity.SendEncoded[history](r.c, call, s.call().ID, nil)
	return nil
}

// stop handles a stopRequest. The run goes on if anybody else wants it.
func (r relatives) stop(request stopRequest) (entity.None, error) {
	c, f := command(r), &r.h.family
	var leaving *parent
	if request.Parent != nil {
		leaving = new(request.Parent.parent())
	}
	if c.checkOpen() != nil || leaving != nil && f.index(leaving) < 0 {
		return none, nil
	}
	wanted := !f.owned() || len(f.parents) > 1
	if leaving != nil && (wanted || request.Terminate) {
		c.emit(&detached{parent: *leaving})
	}
	switch {
	case wanted && leaving != nil && !request.Terminate:
		return none, r.tell(leaving, nil, wire.AppendError(nil, ErrCancelled))
	case wanted:
		return none, nil
	case request.Terminate:
		return c.terminate(request.Reason)
	}
	return c.cancel(none)
}

// answered takes the result of a call, or the answer to the start of a child.
func (r relatives) answered(result entity.Result[entity.Raw]) (entity.None, error) {
	s := r.h.tasks[string(result.Task)]
	switch {
	case s == nil:
	case errors.Is(result.Err, deliver.ErrDeadLetter) && strings.HasSuffix(result.Err.Error(), inbox.Withdrawn):
		r.end(s, nil, wire.AppendError(nil, unhosted(s)))
	case result.Err != nil:
		r.end(s, nil, wire.AppendError(nil, result.Err))
	case s.Kind != KindChild:
		r.end(s, result.Value, nil)
	}
	return none, nil
}

func unhosted(s *step) error {
	return fmt.Errorf("%w while no member had %s", ErrCancelled, s.call().Type)
}

func (r relatives) childEnded(stored storedEvent) (entity.None, error) {
	e := stored.childResult()
	if s := r.h.open[e.Step]; s != nil && s.Kind == KindChild && e.Started == r.h.start.At {
		r.end(s, e.Result, e.Error)
	}
	return none, nil
}

// end also stores the result for a run that has finished, because it may be restarted.
func (r relatives) end(s *step, data, failure []byte) {
	c := command(r)
	c.emit(&ended{header: header{At: c.arrival()}, stepInfo: stepInfo{Step: s.Step}, Result: data, Error: failure})
	c.wake()
	if s.Kind != KindCall {
		return
	}
	// One commit then stores the result and what the function does next.
	e := *s.end
	e.Task = s.call().Task
	if r.m.listeners.of(r.h.executions.holder()).offer(answer{&e, r.h.generation, s.end.index}) {
		txoptions.Of(r.c).Linger()
	}
}
