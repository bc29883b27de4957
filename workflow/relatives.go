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
	Parent    *event `cbor:"1,keyasint,omitempty"`
	Terminate bool   `cbor:"2,keyasint,omitempty"`
	Reason    string `cbor:"3,keyasint,omitempty"`
}

// parentEvent identifies a run's step to its child.
func parentEvent(workflow, id string, h *history, step string) *event {
	return &event{Kind: attached, Type: TypePrefix + workflow, Entity: []byte(id), Step: step, Began: h.start.At}
}

// attach makes a parent wait for the run, which existed before or was started for it.
func (r relatives) attach(request startRequest, existed bool) error {
	c, h := command(r), r.h
	if request.Again && h.status.Finished() && (h.status != Succeeded || request.Whole) && h.family.owned() {
		p, err := planRestart(h, restartRequest{Beginning: h.status == Succeeded})
		if err != nil {
			p = p.earlier()
		}
		c.restartAs(p)
	}
	switch {
	case h.status.Finished():
		return r.tell(request.Parent, h.outcome.Data, h.outcome.Error)
	case h.family.index(request.Parent) >= 0:
		return nil
	case len(h.family.parents) >= maxParents:
		return fmt.Errorf("%w: %d parents wait for it", ErrFull, maxParents)
	case existed && !h.family.hadParent:
		c.emit(event{Kind: kept})
	}
	c.emit(*request.Parent)
	return nil
}

// tell ends a parent's step.
func (r relatives) tell(parent *event, data, failure []byte) error {
	if parent.Task != "" {
		return tellEntity(command(r), parent, data, failure)
	}
	call, _, err := r.m.kind.childEnded.Encode(event{Step: parent.Step, Began: parent.Began, Data: data, Error: failure})
	if err != nil {
		return err
	}
	call.Type = parent.Type
	entity.SendEncoded[history](r.c, call, string(parent.Entity), nil)
	return nil
}

// stopChild tells the child of a step that this run no longer wants it.
func (r relatives) stopChild(s *step, request stopRequest) error {
	request.Parent = parentEvent(r.m.kind.name, r.c.ID(), r.h, s.first.Step)
	call, _, err := r.m.kind.stop.Encode(request)
	if err != nil {
		return err
	}
	call.Type = s.first.Type
	entity.SendEncoded[history](r.c, call, string(s.first.Entity), nil)
	return nil
}

// stop handles a stopRequest. The run goes on if anybody else wants it.
func (r relatives) stop(request stopRequest) (entity.None, error) {
	c, f := command(r), &r.h.family
	if c.checkOpen() != nil || request.Parent != nil && f.index(request.Parent) < 0 {
		return none, nil
	}
	wanted := !f.owned() || len(f.parents) > 1
	if request.Parent != nil && (wanted || request.Terminate) {
		leaving := *request.Parent
		leaving.Kind = detached
		c.emit(leaving)
	}
	switch {
	case wanted && request.Parent != nil && !request.Terminate:
		return none, r.tell(request.Parent, nil, wire.AppendError(nil, ErrCancelled))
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
	case s.kind() != KindChild:
		r.end(s, result.Value, nil)
	}
	return none, nil
}

func unhosted(s *step) error {
	return fmt.Errorf("%w while no member had %s", ErrCancelled, s.first.Type)
}

func (r relatives) childEnded(e event) (entity.None, error) {
	if s := r.h.open[e.Step]; s != nil && s.kind() == KindChild && e.Began == r.h.start.At {
		r.end(s, e.Data, e.Error)
	}
	return none, nil
}

// end also stores the result for a run that has finished, because it may be restarted.
func (r relatives) end(s *step, data, failure []byte) {
	c := command(r)
	c.emit(event{Kind: ended, At: c.arrival(), Step: s.first.Step, Data: data, Error: failure})
	c.wake()
	if s.kind() != KindCall {
		return
	}
	// One commit then stores the result and what the function does next.
	e := s.last.event
	e.Task = s.first.Task
	if r.m.listeners.of(r.h.executions.holder()).offer(answer{e, r.h.generation, s.last.index}) {
		txoptions.Of(r.c).Linger()
	}
}
