package workflow

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/troupe-go/troupe/internal/basics/printable"
	"github.com/troupe-go/troupe/internal/operations/console"
)

// This file decides what happens to a run that exists when a parent asks for it, and whether a restart of the
// parent can have it repeated. It changes nothing.

// A childStart is a parent's request for a child.
type childStart struct {
	parent
	payload      // the input
	Again   bool // the parent repeats its step
	Whole   bool // and wants all its work done again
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

// receive decides what a run does with the request of a parent.
func receive(h *history, r *childStart, sameInput bool) reception {
	over, succeeded := h.status.Finished(), h.status == Succeeded
	superseded := slices.ContainsFunc(h.family.parents, func(p *attached) bool { return p.Started < r.Supersedes })
	repeats := (r.Again || superseded) && h.family.onlyFor(r.Type, r.ID)
	unwanted := r.Task == "" && abandoned(h) // an entity is told how the run has ended
	ending := !over && (unwanted || repeats && h.failure != nil)
	switch {
	case ending:
		return letQueue
	case repeats && (!sameInput || over && (r.Whole || superseded)):
		return repeatRun
	case repeats && over && !succeeded:
		return resumeRun
	case unwanted:
		return replaceRun
	}
	switch {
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
	of     parent
	whole  bool // it must do all its work again
	chosen bool // the caller has said where to restart
}

// check returns the child's own restart, or why it cannot do its work again. The restart has no history if
// the child repeats nothing.
func (r repetition) check(h *history) (restart, error) {
	over, succeeded := h.status.Finished(), h.status == Succeeded
	shared := !h.family.onlyFor(r.of.Type, r.of.ID)
	switch {
	case shared && abandoned(h):
		return restart{h: h, all: true}, nil
	case shared && (r.whole || over && !succeeded):
		return restart{}, errors.New("has had another parent or was started by other means, so it cannot be repeated; restart or delete it first")
	case r.whole && h.start.TookSignals:
		return restart{}, errors.New("has continued after it took signals, so it cannot take them again; delete it first")
	case r.whole:
		return restart{h: h, all: true}, nil
	case succeeded || !over && !abandoned(h):
		return restart{}, nil
	}
	p, err := planResumption(h)
	if err != nil || !p.rewound || r.chosen {
		return p, err
	}
	if s := p.uncompensated(); s != nil {
		return p, fmt.Errorf("has run its compensations, and would also repeat its step %q, which has none; name the step to restart from", s.Step)
	}
	return p, nil
}

// A childCheck reads the children that a restart repeats, and theirs.
type childCheck struct {
	m      *manager
	chosen bool
	seen   map[[2]string]bool // by type and ID
	prefix string             // the steps that lead to the run that is being checked
	doubts *[]StepInfo        // of all runs
}

// checkChildren returns the steps whose children repeat work that had succeeded, and the steps in doubt of the run
// and of its children. It returns [ErrCannotRestart] if a child cannot do its work again, or a step get its chosen key.
func (m *manager) checkChildren(ctx context.Context, id string, p restart) (repeating map[*step]bool, doubts []StepInfo, err error) {
	repeating, err = childCheck{m, p.chosen, map[[2]string]bool{}, "", &doubts}.check(ctx, parent{Type: TypePrefix + m.kind.name, ID: id}, p)
	return repeating, doubts, cmp.Or(err, p.keys.check(doubts))
}

func (c childCheck) check(ctx context.Context, of parent, p restart) (map[*step]bool, error) {
	const atOnce = 32
	c.seen[[2]string{of.Type, of.ID}] = true
	*c.doubts = append(*c.doubts, p.doubts(c.prefix)...)
	whole, repeating := p.wholeChildren(), map[*step]bool{}
	for steps := range slices.Chunk(p.children(), atOnce) {
		children, err := c.read(ctx, steps)
		if err != nil {
			return nil, err
		}
		for i, s := range steps {
			r := repetition{of: of, whole: whole[s], chosen: c.chosen}
			repeats, err := c.checkOne(ctx, s, r, children[i])
			if err != nil {
				return nil, err
			} else if repeats {
				repeating[s] = true
			}
		}
	}
	return repeating, nil
}

// checkOne reports whether the child of a step repeats work that had succeeded, or may do so.
func (c childCheck) checkOne(ctx context.Context, s *step, r repetition, h *history) (repeats bool, _ error) {
	child := parent{Type: s.call().Type, ID: s.call().ID}
	if h == nil || c.seen[[2]string{child.Type, child.ID}] {
		return h == nil && s.done(), nil // it has expired, or was deleted
	}
	own, err := r.check(h)
	if err != nil {
		return false, fmt.Errorf("%w: the child %s/%s of step %q %w", ErrCannotRestart, child.Type, printable.ID(child.ID), s.Step, err)
	} else if own.h == nil {
		return false, nil
	}
	repeats = own.all && h.start.Turn > 0 || len(own.repeated()) > 0
	if !h.family.onlyFor(r.of.Type, r.of.ID) { // a new run takes its place
		return repeats, nil
	}
	c.prefix += s.Step + "/"
	below, err := c.check(ctx, child, own)
	return repeats || len(below) > 0, err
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
