//go:build full || acceptance

package sagas

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/workflow"
)

type (
	flow = workflow.Ctx
	none = entity.None
	runs = *workflow.Runs[input, []effect]
)

var (
	approved = workflow.NewSignal[none]("approved")
	items    = []string{"0/", "1/", "2/"}
)

// An input selects the parts of a turn, and has the effects of the earlier turns.
type input struct {
	Of   effect
	From int
	Done []effect
}

type booking struct {
	Of    effect
	Count int
}

// An app is the code before or after the deployment.
type app struct {
	orders map[string]*order
	deploy string // none, versioned or unversioned

	stocks                     *entity.Type[balance]
	add                        entity.Op[balance, booking, none]
	count                      entity.ViewOp[balance, none, balance]
	saga, timed, child, undoer *workflow.Workflow[input, []effect]
}

func newApp(orders map[string]*order, deploy string) *app {
	a := &app{orders: orders, deploy: deploy, stocks: entity.Stored[balance]("stock")}
	a.add = entity.Method(a.stocks, "add", a.book)
	a.count = entity.View(a.stocks, "count", func(b *balance, _ none) (balance, error) { return *b, nil })
	options := []workflow.Option{workflow.StepDefaults(entity.Attempts(3))}
	if deploy == "versioned" {
		options = append(options, workflow.Version(2))
	}
	a.saga, a.child = workflow.New("saga", a.turn, options...), workflow.New("child", a.turn, options...)
	a.timed = workflow.New("timed", a.turn, append(options, workflow.Deadline(15*sec))...)
	a.undoer = workflow.New("undoer", func(w flow, in input) ([]effect, error) { return nil, a.undo(w, in.Done) })
	return a
}

func (a *app) turn(w flow, in input) ([]effect, error) {
	o := a.orders[in.Of.Order]
	parts := o.parts
	if in.Of.Part != "" {
		parts = o.named[in.Of.Part].parts
	}
	for i, p := range parts[in.From:] {
		if p.kind == "continue" {
			return nil, workflow.Continue(w, input{in.Of, in.From + i + 1, in.Done})
		}
		done, err := a.perform(w, in.Of, p)
		if err != nil {
			return nil, err
		}
		in.Done = append(in.Done, done...)
	}
	return in.Done, nil
}

// perform performs parts in a row, for the order and the item of e.
func (a *app) perform(w flow, e effect, parts ...*part) (all []effect, _ error) {
	changed := a.deploy == "unversioned" || w.Version() >= 2
	for _, p := range parts {
		name := e.Round + p.name
		if p.change == "add" && !changed || p.change == "remove" && changed {
			continue
		} else if p.change == "rename" && changed {
			name += "-renamed"
		}
		e.Part = p.name
		done, err := a.performOne(w, e, name, p)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
		all = append(all, done...)
	}
	return all, nil
}

func (a *app) performOne(w flow, e effect, name string, p *part) (_ []effect, err error) {
	if slices.Contains([]string{"charge", "call", "child"}, p.kind) {
		w.Undo(name, func(w flow) error {
			done := a.effectsToUndo(w, e, p)
			if !p.undoneByChild {
				return a.undo(w, done)
			}
			_, err := workflow.Child(w, "undo "+e.Round+p.name, a.undoer, w.ChildID("undo "+e.Round+p.name), input{Done: done})
			return err
		})
	}
	if p.kind == "guarded" {
		w.OnFailure("guard "+name, func(w flow) error {
			_, err := workflow.Step(w, "void "+name, func(ctx context.Context) (none, error) { return none{}, a.orders[e.Order].voidAll(ctx, e) })
			return err
		})
	}
	switch p.kind {
	case "charge", "mail", "read", "guarded":
		stops := entity.Uninterruptible()
		if p.interruptible {
			stops = entity.Interruptible()
		}
		return workflow.Step(w, name, func(ctx context.Context) ([]effect, error) {
			return []effect{e.withKey(entity.TaskKey(ctx))}, a.orders[e.Order].charge(ctx, e)
		}, stops)
	case "call", "held", "meter":
		_, err = workflow.Call(w, name, a.add, e.String(), booking{e, 1})
		if p.kind == "held" && err == nil {
			w.OnFailure("guard "+name, func(w flow) error {
				_, err := workflow.Call(w, "release "+name, a.add, e.String(), booking{e, -1})
				return err
			})
		}
		return []effect{e}, err
	case "session":
		return workflow.WithoutCancel(w, func(w flow) ([]effect, error) { return a.perform(w, e, p.parts...) })
	case "child", "parent":
		return workflow.Child(w, name, a.child, w.ChildID(name), input{Of: effect{Order: e.Order, Item: e.Item, Part: e.Part}})
	case "finally":
		w.Finally(name, func(w flow) error {
			_, err := workflow.Step(w, "tidy "+name, func(ctx context.Context) (none, error) { return none{}, pause(ctx, sec) })
			return err
		})
	case "wait":
		_, err = approved.Wait(w, name, 40*sec)
	case "sleep":
		err = workflow.Sleep(w, name, 8*sec)
	default:
		return a.branch(w, e, name, p)
	}
	return nil, err
}

// branch performs a part with branches. Only the top of a saga has those, so nothing needs their effects.
func (a *app) branch(w flow, e effect, name string, p *part) (_ []effect, err error) {
	start := func(parts ...*part) *workflow.Future[[]effect] {
		return workflow.Go(w, func(w flow) ([]effect, error) { return a.perform(w, e, parts...) })
	}
	switch p.kind {
	case "each":
		_, err = workflow.Each(w, name, items, 2, func(w flow, item string) ([]effect, error) {
			return a.perform(w, effect{Order: e.Order, Item: item}, p.parts...)
		})
		return nil, err
	case "loop":
		for _, item := range items {
			if _, err := a.perform(w, effect{Order: e.Order, Item: item, Round: item}, p.parts...); err != nil {
				return nil, err
			}
		}
		return nil, nil
	case "race":
		work := start(p.parts...)
		timeout := workflow.Go(w, func(w flow) (none, error) { return none{}, workflow.Sleep(w, name+"-timeout", 2*sec) })
		if workflow.Race(w, name, work, timeout) == 1 {
			return nil, errors.New("too slow")
		}
		return work.Get(w)
	}
	rest := start(p.parts[1:]...)
	if _, err := a.perform(w, e, p.parts[0]); err != nil {
		return nil, err
	}
	return rest.Get(w)
}

// effectsToUndo trusts the outcome of a part's step, so the ledger is wrong if that is.
func (a *app) effectsToUndo(w flow, e effect, p *part) []effect {
	if p.kind == "call" {
		return []effect{e}
	}
	done, outcome, _ := workflow.UndoOutcome[[]effect](w)
	if outcome == entity.Unknown {
		return []effect{e.withKey(w.UndoKey())}
	}
	return done
}

func (a *app) undo(w flow, done []effect) (err error) {
	for _, e := range slices.Backward(done) {
		switch o := a.orders[e.Order]; o.named[e.Part].kind {
		case "call":
			_, err = workflow.Call(w, "release "+e.Item+e.Part, a.add, e.String(), booking{e, -1})
		case "charge":
			_, err = workflow.Step(w, "void "+e.Item+e.Part, func(ctx context.Context) (none, error) { return none{}, o.void(ctx, e) })
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (a *app) book(b *balance, _ entity.Ctx, e booking) (none, error) {
	o := a.orders[e.Of.Order]
	switch trouble := o.troubleOf(e.Of); {
	case e.Count > 0 && trouble == "declined":
		return none{}, errDeclined
	case e.Count > 0 && trouble == "down", e.Count < 0 && time.Since(o.began) < o.refundsDown:
		return none{}, fmt.Errorf("%w: the warehouse is away", entity.ErrTemporary)
	}
	o.notef("%s%s %+d", e.Of.Item, e.Of.Part, e.Count)
	b.add(e.Count)
	return none{}, nil
}
