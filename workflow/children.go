package workflow

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/troupe-go/troupe/internal/console"
	"github.com/troupe-go/troupe/internal/printable"
	"github.com/troupe-go/troupe/internal/release"
)

// This file decides what happens to a run that exists when a parent asks for it, and whether a restart of the
// parent can have it repeated. It changes nothing.

// A childStart is a parent's request for a child.
type childStart struct {
	parent
	payload      // the input
	Again   bool // the parent repeats its step
	Whole   bool // although that had succeeded
	// Supersedes is not 0 if the parent repeats all its turns. It is then later than their starts.
	Supersedes int64
}

// A reception is what a run does with a childStart.
type reception uint8

const (
	letWait     reception = iota // for its result
	tellResult                   // it has finished
	refuseInput                  // with ErrOtherInput
	letQueue                     // until it has finished; the request is then received again
	resumeRun                    // where it has failed
	repeatRun                    // from its first turn, with the given input
	replaceRun                   // by a new one, which inherits nothing
)

func receive(h *history, r *childStart, sameInput bool) reception {
	over, succeeded := h.status.Finished(), h.status == Succeeded
	superseded := slices.ContainsFunc(h.family.parents, func(p *attached) bool { return p.Started < r.Supersedes })
	repeats := (r.Again || superseded) && h.family.onlyFor(r.Type, r.ID)
	unwanted := r.Task == "" && abandoned(h) // an entity is told how the run has ended
	switch {
	case !over && (unwanted || repeats && h.failure != nil):
		return letQueue
	case repeats && (!sameInput || succeeded && (r.Whole || superseded)):
		return repeatRun
	case repeats && over && !succeeded:
		return resumeRun
	case unwanted:
		return replaceRun
	case !sameInput:
		return refuseInput
	case over:
		return tellResult
	}
	return letWait
}

// abandoned reports whether a run was stopped because its last parent no longer wanted it. Its outcome is then
// not its own, and means nothing to another parent.
func abandoned(h *history) bool {
	terminated := h.status == Terminated && len(h.family.parents) == 0
	cancelled := h.cancel != nil && h.cancel.ByParent && h.status != Succeeded
	return h.family.owned() && (terminated || cancelled)
}

// A repetition is a child whose step a restart drops.
type repetition struct {
	of       parent
	step     *step
	changes  bool // its input may, because an earlier step is repeated too
	stops    bool // the restart terminates it
	upgraded bool // no member is of release 0.4.0, which repeats only the last turn of a finished child with its old input
}

// check returns the child's own restart, or why it cannot do its work again. The restart has no history if
// the child repeats nothing.
func (r repetition) check(h *history) (restart, error) {
	over, succeeded := h.status.Finished(), h.status == Succeeded
	whole := r.changes || succeeded && r.step.succeeded()
	shared := !h.family.onlyFor(r.of.Type, r.of.ID)
	switch {
	case !r.upgraded && (r.changes || whole && h.start.Turn > 0 || abandoned(h) && (!over || shared)):
		return restart{}, errors.New("cannot be repeated until all members are upgraded")
	case shared && abandoned(h):
		return restart{}, nil
	case shared && (whole || over && !succeeded):
		return restart{}, errors.New("was also started by other means, so it cannot be repeated; restart or delete it first")
	case r.stops && !over && h.failure != nil:
		return restart{}, errors.New("is running its compensations; wait until it has ended")
	case whole:
		return restart{h: h, all: true}, nil
	case over && !succeeded:
		return planResumption(h)
	}
	return restart{}, nil
}

// A childCheck reads the children that a restart repeats, and theirs.
type childCheck struct {
	m    *manager
	seen map[[2]string]bool // by type and ID
}

// checkChildren returns [ErrCannotRestart] if a restart repeats a child that cannot do its work again.
func (m *manager) checkChildren(ctx context.Context, id string, p restart) error {
	return childCheck{m, map[[2]string]bool{}}.check(ctx, parent{Type: TypePrefix + m.kind.name, ID: id}, p)
}

func (c childCheck) check(ctx context.Context, of parent, p restart) error {
	const atOnce = 32
	c.seen[[2]string{of.Type, of.ID}] = true
	upgraded := c.m.gate.AllHave(release.V05)
	for steps := range slices.Chunk(p.children(), atOnce) {
		children, err := c.read(ctx, steps)
		if err != nil {
			return err
		}
		for i, s := range steps {
			child := parent{Type: s.call().Type, ID: s.call().ID}
			if children[i] == nil || c.seen[[2]string{child.Type, child.ID}] {
				continue
			}
			own, err := repetition{of, s, p.follows(s), p.stops(s), upgraded}.check(children[i])
			if err != nil {
				return fmt.Errorf("%w: the child %s/%s of step %q %w", ErrCannotRestart, child.Type, printable.ID(child.ID), s.Step, err)
			}
			if own.h == nil {
				continue
			}
			if err := c.check(ctx, child, own); err != nil {
				return err
			}
		}
	}
	return nil
}

// read returns the children of some steps. One is nil if it does not exist, or if no member could execute it.
func (c childCheck) read(ctx context.Context, steps []*step) ([]*history, error) {
	children, errs := make([]*history, len(steps)), make([]error, len(steps))
	var reads sync.WaitGroup
	for i, s := range steps {
		reads.Go(func() { children[i], errs[i] = c.readOne(ctx, s) })
	}
	reads.Wait()
	return children, errors.Join(errs...)
}

func (c childCheck) readOne(ctx context.Context, s *step) (*history, error) {
	to := s.call()
	typ := console.Find(c.m.node.Component, to.Type)
	if typ == nil && c.m.mail.hosted(ctx, s) {
		return nil, fmt.Errorf("%w: its node has not joined %s, and cannot read that child", ErrCannotRestart, to.Type)
	} else if typ == nil {
		return nil, nil
	}
	h, err := peek(ctx, typ, to.ID)
	if errors.Is(err, ErrNotFound) {
		return nil, nil
	}
	return h, temporary("read a child", err)
}
