package workflow

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/entities/engine"
	"github.com/troupe-go/troupe/internal/entities/work"
)

// failuresSuffix follows a sweep's name in [From], to repeat only its failures.
const failuresSuffix = "/failures"

// sweeping is a command about a run's sweeps.
type sweeping command

// A sweepReport comes from a page that is running. It may be stored as a durable message.
type sweepReport struct {
	Claim  work.Claim  `cbor:"1,keyasint"`
	Turn   int         `cbor:"2,keyasint,omitempty"`
	Page   storedEvent `cbor:"3,keyasint"` // its began event
	Sweep  string      `cbor:"4,keyasint"`
	Change []byte      `cbor:"5,keyasint,omitempty"` // nil if it only asks for news
}

type sweepNews struct {
	Held     bool               // the page may go on
	Requests map[int]itemAction // the first maxRequests
	Others   int                // see sweepPage
}

// save stores a checkpoint. It can be repeated.
func (c sweeping) save(r sweepReport) (sweepNews, error) {
	h := c.h
	engine.TxOf(c.c).Repeatable()
	if h.executions.holder() != r.Claim || h.start.Turn != r.Turn || h.steps[r.Page.Step].done() {
		return sweepNews{}, nil
	}
	stored := func() *sweepState { return cmp.Or(h.sweeps[r.Sweep], new(sweepState)) }
	if r.Change != nil {
		e := &swept{Sweep: r.Sweep, Change: r.Change}
		change, err := e.change()
		if err != nil || change.Mark.Serial > stored().Serial+1 { // the database was restored
			return sweepNews{}, err
		}
		if begin := decodeEvent(r.Page); h.accepts(begin) {
			command(c).emit(begin)
		}
		if change.Mark.Serial > stored().Serial {
			command(c).emit(e)
		}
	}
	n := sweepNews{Held: true, Requests: map[int]itemAction{}, Others: h.sweeps.bytesWithout(r.Sweep)}
	numbers := slices.Sorted(maps.Keys(stored().requests))
	for _, number := range numbers[:min(len(numbers), maxRequests)] {
		n.Requests[number] = stored().requests[number]
	}
	return n, nil
}

// changeItems stores an operator's request, which a page carries out.
func (c sweeping) changeItems(r itemRequest) (int, error) {
	selected, err := r.selection(c.h)
	if len(selected) == 0 {
		return 0, err
	}
	s := c.h.sweeps[r.Sweep]
	ended := s.complete() && len(s.requests) == 0 || c.h.status.Finished() || c.h.sweepWasStopped(r.Sweep)
	if ended {
		err = checkReopening(c.h, r.Sweep)
	}
	if err != nil {
		return 0, err
	}
	command(c).emit(sweepChange{Requests: selected}.event(r.Sweep))
	if ended {
		_, err = command(c).restart(restartRequest{From: r.Sweep + failuresSuffix})
	} else if c.h.status == Stalled {
		_, err = command(c).retry(entity.None{})
	}
	return len(selected), err
}

// checkReopening returns an error unless a restart at a sweep's failures would repeat nothing else.
func checkReopening(h *history, sweep string) error {
	if !h.sweeps[sweep].complete() || h.cancel != nil || h.status == Terminated {
		return fmt.Errorf("%w: the sweep or its run was stopped; restart the run first", ErrCannotRestart)
	}
	from := sweep + failuresSuffix
	p, err := planRestart(h, restartRequest{From: from})
	if err != nil {
		return err
	}
	other := func(s *step) bool { return s != p.from && s.Kind.effect() && p.drops(s) }
	if !h.status.Finished() || slices.ContainsFunc(sortedSteps(h), other) {
		return fmt.Errorf("%w: it has gone on after the sweep; to retry the failures and repeat the later steps, restart it from %q", ErrCannotRestart, from)
	}
	return nil
}

// sweepEvents returns the state of the sweeps that go on after a restart, and do not begin again.
func (p restart) sweepEvents() []event {
	kept := maps.Clone(p.h.sweeps)
	maps.DeleteFunc(kept, func(name string, s *sweepState) bool {
		key, page := p.h.steps[name], p.h.steps[s.FirstPage]
		if key == nil || p.drops(key) {
			return true
		}
		dropped := name != p.reopens && page != nil && p.drops(page)
		named := p.chosen && page == p.from
		return dropped && (page.succeeded() || named || p.follows(page))
	})
	log := kept.events()
	if s := kept[p.reopens]; s != nil && len(s.requests) == 0 {
		all, _ := itemRequest{Sweep: p.reopens, Action: retryItem}.selection(p.h) // the sweep exists
		log = append(log, sweepChange{Requests: all}.event(p.reopens))
	}
	return log
}
