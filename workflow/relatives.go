package workflow

import (
	"errors"
	"fmt"
	"slices"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/basics/extension"
	"github.com/troupe-go/troupe/internal/entities/engine"
	"github.com/troupe-go/troupe/internal/entities/inbox"
	"github.com/troupe-go/troupe/persist"
	"github.com/troupe-go/troupe/wire"
)

const maxParents = 100

// relatives is a command between a run and its parents, children and callees.
type relatives command

// A stopRequest tells a child that a parent no longer wants it. Release 0.3.0 has stored empty ones.
type stopRequest struct {
	Parent    *storedEvent `cbor:"1,keyasint,omitempty"`
	Terminate bool         `cbor:"2,keyasint,omitempty"`
	Reason    string       `cbor:"3,keyasint,omitempty"`
}

// parentOf identifies a run's step to its child.
func parentOf(workflow, id string, h *history, step string) parent {
	return parent{Type: TypePrefix + workflow, ID: id, Step: step, Started: h.start.At}
}

// startFor starts the run for a parent, or decides what that gets of the one that exists.
func (r relatives) startFor(request childStart) error {
	c, h := command(r), r.h
	if h.status == "" {
		if err := c.create(request.payload); err != nil {
			return err
		}
		c.open()
		return r.attach(request.parent)
	}
	mismatch := c.payloads().checkInput(h.start, request.Input)
	if mismatch != nil && !errors.Is(mismatch, ErrOtherInput) {
		return mismatch
	}
	var err error
	switch receive(h, &request, mismatch == nil) {
	case refuseInput:
		return mismatch
	case tellResult:
		return r.report(&request.parent, childResult{Result: h.outcome.Result, Error: h.outcome.Error, Reused: true})
	case letQueue:
		return r.enqueue(request)
	case letWait:
		if !h.family.hadParent {
			c.emit(new(kept))
		}
	case resumeRun:
		p, refusal := planResumption(h)
		if refusal != nil {
			return r.tell(&request.parent, h.outcome.Result, h.outcome.Error)
		}
		err = renewal(r).restart(p, *h.start)
	case repeatRun:
		err = renewal(r).repeat(request.payload)
	case replaceRun:
		err = renewal(r).replace(request.payload)
	}
	if err != nil {
		return err
	}
	return r.attach(request.parent)
}

// makeRoom removes an earlier request of a parent's step, or returns [ErrFull] if there are too many others.
func (r relatives) makeRoom(p *parent) error {
	f := &r.h.family
	if f.waits(p) || f.queues(p) {
		command(r).emit(&detached{parent: *p})
	}
	if len(f.parents)+len(f.queue) >= maxParents {
		return fmt.Errorf("%w: %d parents wait for it", ErrFull, maxParents)
	}
	return nil
}

func (r relatives) attach(p parent) error {
	err := r.makeRoom(&p)
	if err == nil {
		command(r).emit(&attached{parent: p})
	}
	return err
}

func (r relatives) enqueue(request childStart) error {
	request.Caller = extension.CallerOf(r.c)
	err := r.makeRoom(&request.parent)
	if err == nil {
		command(r).emit(&queued{childStart: request})
	}
	return err
}

// endAndReceive ends the run through a function, and then receives the requests that have waited for that.
func (r relatives) endAndReceive(end func() error) error {
	queue := slices.Clone(r.h.family.queue)
	for _, e := range queue {
		command(r).emit(&detached{parent: e.parent})
	}
	if err := end(); err != nil {
		return err
	}
	defer extension.ActAs(r.c, extension.CallerOf(r.c))
	for _, e := range queue {
		extension.ActAs(r.c, e.Caller)
		err := r.startFor(e.childStart)
		if err != nil && !persist.Temporary(err) { // a refusal must not keep the run from ending
			err = r.tell(&e.parent, nil, wire.AppendError(nil, err))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// tellAll gives the run's outcome to its parents.
func (r relatives) tellAll(e *finished) (err error) {
	for _, p := range r.h.family.parents {
		err = errors.Join(err, r.tell(&p.parent, e.Result, e.Error))
	}
	for _, p := range slices.Clone(r.h.family.queue) { // only if an operator has terminated it
		command(r).emit(&detached{parent: p.parent})
		err = errors.Join(err, r.tell(&p.parent, e.Result, e.Error))
	}
	return err
}

// tell ends a parent's step.
func (r relatives) tell(parent *parent, data, failure []byte) error {
	return r.report(parent, childResult{Result: data, Error: failure})
}

func (r relatives) report(parent *parent, result childResult) error {
	if parent.Task != "" {
		return tellEntity(command(r), parent, result.Result, result.Error)
	}
	result.Step, result.Started, result.Repeats = parent.Step, parent.Started, parent.Repeats
	call, _, err := r.m.kind.childEnded.Encode(result.encode())
	if err != nil {
		return err
	}
	call.Type = parent.Type
	entity.SendEncoded[history](r.c, call, parent.ID, nil)
	return nil
}

// stopChild tells the child of a step that this run no longer wants it.
func (r relatives) stopChild(s *step, request stopRequest) error {
	self := parentOf(r.m.kind.name, r.c.ID(), r.h, s.Step)
	self.Repeats = s.call().Repeats
	request.Parent = new(encodeEvent(&attached{parent: self}))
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
	wanted := !f.owned() || len(f.parents) > 1
	if c.checkOpen() != nil || request.Parent == nil && wanted {
		return none, nil
	}
	if request.Parent != nil {
		leaving := request.Parent.parent()
		if !f.waits(&leaving) && !f.queues(&leaving) {
			return none, nil
		}
		wanted = wanted || f.queues(&leaving)
		if wanted || request.Terminate {
			c.emit(&detached{parent: leaving})
		}
		if wanted && !request.Terminate {
			return none, r.tell(&leaving, nil, wire.AppendError(nil, ErrCancelled))
		}
	}
	switch {
	case wanted:
	case request.Terminate:
		return none, r.endAndReceive(func() error { return c.end(request.Reason) })
	default:
		c.cancelWith(&cancelled{header: header{At: c.arrival()}, ByParent: r.h.failure == nil})
	}
	return none, nil
}

// answered takes the result of a call, or the answer to the start of a child.
func (r relatives) answered(result entity.Result[entity.Raw]) (entity.None, error) {
	s := r.h.tasks[string(result.Task)]
	switch {
	case s == nil:
	case errors.Is(result.Err, inbox.ErrWithdrawn):
		r.end(s, ended{Error: wire.AppendError(nil, unhosted(s))})
	case givenUpByAccident(s.Kind, result.Err):
		r.stallAt(s, result.Err)
	case result.Err != nil:
		r.end(s, ended{Error: wire.AppendError(nil, result.Err)})
	case s.Kind == KindDetach:
		var started startResult
		_ = wire.CBOR.Decode(result.Value, &started) // it only paces the run
		r.end(s, ended{Result: result.Value, Reused: started.Existed})
	case s.Kind != KindChild:
		r.end(s, ended{Result: result.Value})
	}
	return none, nil
}

// givenUpByAccident reports whether a request was given up although neither the application nor an operator has
// decided that. The Attempts of a child's entity type are Troupe's own choice.
func givenUpByAccident(kind StepKind, err error) bool {
	verdict := inbox.VerdictOf(err)
	return verdict == inbox.Unresolved || verdict == inbox.Exhausted && kind != KindCall
}

// stallAt stalls the run, and forgets a call that was not applied, so that the next execution on any release sends it
// again. An execution that is in progress ends as it would with its node.
func (r relatives) stallAt(s *step, cause error) {
	c, h := command(r), r.h
	problem := fmt.Errorf("%s %q to %s %.80q: %.1000s", s.Kind, s.Step, s.call().Type, s.call().ID, cause.Error())
	unannounced := h.executions.claim != nil && !h.executions.writeAhead
	log := without(h, *h.start, map[event]bool{}, unannounced, func(o *step) bool { return o == s }, func(*step, *reset) bool { return false })
	log = append(log, h.sweeps.events()...)
	if h.status.Finished() { // it may be restarted
		c.rewrite(append(log, h.outcome))
		return
	}
	c.rewrite(log)
	c.emit(stall(problem, true))
	c.mark()
	c.evict()
	r.m.logStall(r.c.ID(), problem)
}

func unhosted(s *step) error {
	return fmt.Errorf("%w while no member had %s", ErrCancelled, s.call().Type)
}

func (r relatives) childEnded(stored storedEvent) (entity.None, error) {
	e := stored.childResult()
	s := r.h.open[e.Step]
	awaited := s != nil && s.Kind == KindChild && e.Started == r.h.start.At
	// A result for an earlier request of the step may have been on its way during a restart.
	if awaited && (e.Repeats < 0 || e.Repeats >= s.call().Repeats) {
		r.end(s, ended{Result: e.Result, Error: e.Error, Reused: e.Reused})
	}
	return none, nil
}

// end also stores the result for a run that has finished, because it may be restarted.
func (r relatives) end(s *step, result ended) {
	c := command(r)
	result.At, result.Step = c.arrival(), s.Step
	c.emit(&result)
	c.wake()
	if s.Kind != KindCall {
		return
	}
	// One commit then stores the result and what the function does next.
	e := *s.end
	e.Task = s.call().Task
	if r.m.listeners.of(r.h.executions.holder()).offer(answer{&e, r.h.generation, s.end.index}) {
		engine.TxOf(r.c).Linger()
	}
}
