//go:build full || acceptance

package deploytest_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/workflow"
)

// This file has one small application for each kind of value, in four versions.

// The versions of a value. From withTip to withFee, a field is renamed.
type (
	onlyCents struct{ Cents int }
	withTip   struct{ Cents, Tip int }
	withFee   struct{ Cents, Fee int }
	withBoth  struct{ Cents, Tip, Fee int }
)

// amounts has the fields of any version.
type amounts = withBoth

func converted[To any](from any) (to To) {
	must(0, json.Unmarshal(must(json.Marshal(from)), &to))
	return to
}

// An application runs on one node. get changes what it reads, where that is possible, so that it would erase a
// field. It returns errPending while stored work has not run.
type application struct {
	put func(ctx context.Context, id string, a amounts) error
	get func(ctx context.Context, id string) (amounts, error)
}

const (
	errPending = entity.Error("pending")
	// dueIn is how long stored work waits before it reads its value.
	dueIn = 15 * time.Minute
)

// An applicationFunc joins an application. removed has the paths for its option Removed.
type applicationFunc func(n *troupe.Node, removed []string) (application, error)

var fewShards = entity.Sharding{Shards: 4}

func applicationsOf[V any]() map[string]applicationFunc {
	return map[string]applicationFunc{
		"state": inState[V], "event": inEvent[V], "argument": inArgument[V], "task": inTask[V], "push": inPush[V], "index value": inIndex[V],
		"input": inRun[V]("input"), "result": inRun[V]("result"), "child's result": inRun[V]("child"),
		"signal": inRun[V]("signal"), "step result": inRun[V]("step"),
	}
}

func inState[V any](n *troupe.Node, removed []string) (application, error) {
	typ := entity.Stored[V]("till", entity.Removed(removed...))
	add := entity.Method(typ, "add", func(v *V, _ entity.Ctx, a amounts) (amounts, error) {
		*v = converted[V](plus(converted[amounts](*v), a))
		return converted[amounts](*v), nil
	})
	client, err := typ.Join(n, fewShards)
	return adding(func(ctx context.Context, id string, a amounts) (amounts, error) { return add(ctx, client, id, a) }), err
}

func inEvent[V any](n *troupe.Node, removed []string) (application, error) {
	apply := func(sum *amounts, event any) { *sum = plus(*sum, converted[amounts](event)) }
	typ := entity.EventSourced("till", apply, entity.Event[V]("paid"), entity.SnapshotEvery(2), entity.Removed(removed...))
	add := entity.Method(typ, "add", func(sum *amounts, c entity.Ctx, a amounts) (amounts, error) {
		c.Emit(converted[V](a))
		return *sum, nil
	})
	client, err := typ.Join(n, fewShards)
	return adding(func(ctx context.Context, id string, a amounts) (amounts, error) { return add(ctx, client, id, a) }), err
}

func plus(a, b amounts) amounts { return amounts{a.Cents + b.Cents, a.Tip + b.Tip, a.Fee + b.Fee} }

func adding(add func(context.Context, string, amounts) (amounts, error)) application {
	put := func(ctx context.Context, id string, a amounts) error {
		_, err := add(ctx, id, a)
		return err
	}
	return application{put, func(ctx context.Context, id string) (amounts, error) {
		if err := put(ctx, id, amounts{Cents: 1}); err != nil {
			return amounts{}, err
		}
		return add(ctx, id, amounts{Cents: -1})
	}}
}

// A receipt is the state of an entity that stored work pays.
type receipt struct {
	Paid   *amounts
	Orders int
}

// receipts returns a type, and a function that joins it and returns an application. put runs in its method.
func receipts(options ...entity.Option) (*entity.Type[receipt], func(*troupe.Node, func(entity.Ctx, amounts) error) (application, error)) {
	typ := entity.Stored[receipt]("till", options...)
	return typ, func(n *troupe.Node, put func(entity.Ctx, amounts) error) (application, error) {
		order := entity.Method(typ, "order", func(r *receipt, c entity.Ctx, a amounts) (int, error) { return raised(&r.Orders), put(c, a) })
		paid := entity.View(typ, "paid", func(r *receipt, _ int) (amounts, error) {
			if r.Paid == nil {
				return amounts{}, errPending
			}
			return *r.Paid, nil
		})
		client, err := typ.Join(n, fewShards)
		return application{
			put: func(ctx context.Context, id string, a amounts) error {
				_, err := order(ctx, client, id, a)
				return err
			},
			get: func(ctx context.Context, id string) (amounts, error) { return paid(ctx, client, id, 0) },
		}, err
	}
}

func inArgument[V any](n *troupe.Node, removed []string) (application, error) {
	typ, join := receipts(entity.Removed(removed...))
	pay := entity.Method(typ, "pay", func(r *receipt, _ entity.Ctx, v V) (int, error) {
		r.Paid = new(converted[amounts](v))
		return 0, nil
	})
	return join(n, func(c entity.Ctx, a amounts) error {
		return pay.SendAt(c, typ.On(c), c.ID(), time.Now().Add(dueIn), converted[V](a))
	})
}

func inTask[V any](n *troupe.Node, removed []string) (application, error) {
	typ, join := receipts()
	task := entity.NewTask[V, amounts]("payout", entity.Attempts(3), entity.Removed(removed...))
	done := entity.Method(typ, "done", func(r *receipt, _ entity.Ctx, result entity.Result[amounts]) (int, error) {
		r.Paid = &result.Value
		return 0, nil
	})
	err := task.Join(n, func(ctx context.Context, v V) (amounts, error) {
		if entity.TaskAttempt(ctx) == 1 {
			return amounts{}, entity.RetryAfter(dueIn, errors.New("the bank is closed"))
		}
		return converted[amounts](v), nil
	}, fewShards)
	if err != nil {
		return application{}, err
	}
	return join(n, func(c entity.Ctx, a amounts) error {
		entity.Start(c, task, converted[V](a), done)
		return nil
	})
}

func inPush[V any](n *troupe.Node, removed []string) (application, error) {
	typ := entity.Stored[amounts]("till", entity.Removed(removed...))
	entity.Push[V](typ, "paid")
	add := entity.Method(typ, "add", func(sum *amounts, _ entity.Ctx, a amounts) (amounts, error) {
		*sum = plus(*sum, a)
		return *sum, nil
	})
	client, err := typ.Join(n, fewShards)
	return adding(func(ctx context.Context, id string, a amounts) (amounts, error) { return add(ctx, client, id, a) }), err
}

func inIndex[V any](n *troupe.Node, removed []string) (application, error) {
	type state struct {
		ID   string
		Paid amounts
	}
	typ := entity.Stored[state]("till", entity.Removed(removed...))
	index := entity.NewIndex(typ, "paid", func(s *state) ([]entity.IndexKey, V) { return []entity.IndexKey{{s.ID}}, converted[V](s.Paid) })
	set := entity.Method(typ, "set", func(s *state, c entity.Ctx, a amounts) (int, error) {
		*s = state{c.ID(), a}
		return 0, nil
	})
	client, err := typ.Join(n, fewShards)
	return application{
		put: func(ctx context.Context, id string, a amounts) error {
			_, err := set(ctx, client, id, a)
			return err
		},
		get: func(ctx context.Context, id string) (amounts, error) {
			for e, err := range index.Find(ctx, client, entity.IndexQuery{Prefix: entity.IndexKey{id}}) {
				return converted[amounts](e.Value), err
			}
			return amounts{}, errPending
		},
	}, err
}

// inRun has a workflow that gets its value from somewhere, waits, and returns it.
func inRun[V any](where string) applicationFunc {
	return func(n *troupe.Node, removed []string) (application, error) {
		option := workflow.Removed(removed...)
		if where == "input" {
			runs, err := workflow.New("bill", func(w workflow.Ctx, v V) (amounts, error) {
				return converted[amounts](v), workflow.Sleep(w, "wait", dueIn)
			}, option).Join(n, fewShards)
			put := func(ctx context.Context, id string, a amounts) error { return runs.Start(ctx, id, converted[V](a)) }
			return application{put, func(ctx context.Context, id string) (amounts, error) { return resultOf(ctx, runs, id) }}, err
		}
		shops, signal := entity.Stored[int]("shop", entity.Removed(removed...)), workflow.NewSignal[V]("quoted")
		quote := entity.Method(shops, "quote", func(_ *int, _ entity.Ctx, a amounts) (V, error) { return converted[V](a), nil })
		child := workflow.New("quote", func(_ workflow.Ctx, a amounts) (V, error) { return converted[V](a), nil }, option)
		bill := workflow.New("bill", func(w workflow.Ctx, a amounts) (_ amounts, err error) {
			var v V
			switch where {
			case "result":
				v, err = workflow.Call(w, "quote", quote, "shop", a)
			case "child":
				v, err = workflow.Child(w, "quote", child, w.ChildID("quote"), a)
			case "signal":
				v, err = signal.Wait(w, "quote", entity.Forever)
			case "step":
				v, err = workflow.Step(w, "quote", func(context.Context) (V, error) { return converted[V](a), nil })
			}
			return converted[amounts](v), errors.Join(err, workflow.Sleep(w, "wait", dueIn))
		}, option)
		declared := map[string][]entity.Joinable{"result": {shops}, "child": {child}}[where]
		joined, err := entity.Join(context.Background(), n, fewShards, append(declared, bill)...)
		put := func(ctx context.Context, id string, a amounts) error {
			err := bill.From(joined).Start(ctx, id, a)
			if err == nil && where == "signal" {
				err = signal.Send(ctx, bill.From(joined), id, converted[V](a))
			}
			return err
		}
		return application{put, func(ctx context.Context, id string) (amounts, error) { return resultOf(ctx, bill.From(joined), id) }}, err
	}
}

func resultOf[I any](ctx context.Context, runs *workflow.Runs[I, amounts], id string) (amounts, error) {
	run, err := runs.Status(ctx, id)
	if err == nil && run.Status != workflow.Succeeded {
		err = fmt.Errorf("%w: the run is %s: %s", errPending, run.Status, run.Error)
	}
	if err != nil {
		return amounts{}, err
	}
	return runs.Result(ctx, id)
}
