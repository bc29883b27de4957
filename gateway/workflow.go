package gateway

import (
	"context"
	"errors"
	"net/http"
	"reflect"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/internal/basics/outcomes"
	streams "github.com/troupe-go/troupe/internal/entities/stream"
	"github.com/troupe-go/troupe/workflow"
)

// Start exposes the start of a run as a POST, whose body is the input, checked as by [Post]. It answers
// 202 once the run is stored, with the URL of its [Status] route in Location if it has one. A repeat is the
// same run, and another input for its ID gets 409.
func Start[I, R any](api *API, path string, of workflow.Target[I, R], options ...Option) {
	withRuns(api, path, of, func(runs *workflow.Runs[I, R]) {
		api.addCommand(path, &route{call: callOf(api, runs, "start"), starts: true}, reflect.TypeFor[I](), options,
			func(ctx context.Context, id string, input any) error { return runs.Start(ctx, id, *input.(*I)) })
	})
}

// Signal exposes a signal as a POST, whose body is its value, checked as by [Post]. It answers 202 once
// the signal is stored, 404 before the run's start and 409 after its end. To accept a late signal, pass
// OnError(workflow.ErrFinished, http.StatusAccepted).
func Signal[I, R, V any](api *API, path string, of workflow.Target[I, R], signal *workflow.Signal[V], options ...Option) {
	withRuns(api, path, of, func(runs *workflow.Runs[I, R]) {
		api.addCommand(path, &route{call: callOf(api, runs, "signal:"+signal.Name()), keyed: true}, reflect.TypeFor[V](), options,
			func(ctx context.Context, id string, value any) error { return signal.Send(ctx, runs, id, *value.(*V)) })
	})
}

// SignalOrStart is [Signal], but first starts a run that does not exist, with the input that it makes of
// the signal's value.
func SignalOrStart[I, R, V any](api *API, path string, of workflow.Target[I, R], signal *workflow.Signal[V], input func(V) I, options ...Option) {
	withRuns(api, path, of, func(runs *workflow.Runs[I, R]) {
		r := &route{call: callOf(api, runs, "signal-or-start:"+signal.Name()), keyed: true, starts: true}
		api.addCommand(path, r, reflect.TypeFor[V](), options, func(ctx context.Context, id string, value any) error {
			return signal.SendOrStart(ctx, runs, id, input(*value.(*V)), *value.(*V))
		})
		if input == nil {
			r.refuse("SignalOrStart needs a function for the input")
		}
	})
}

// Cancel exposes the cancellation of a run as a POST without a body. It answers 202 once that is stored,
// 404 before the run's start and 409 after its end.
func Cancel[I, R any](api *API, path string, of workflow.Target[I, R], options ...Option) {
	withRuns(api, path, of, func(runs *workflow.Runs[I, R]) {
		api.addCommand(path, &route{call: callOf(api, runs, "cancel"), keyed: true}, reflect.TypeFor[entity.None](), options,
			func(ctx context.Context, id string, _ any) error { return runs.Cancel(ctx, id) })
	})
}

// addCommand adds a POST route that answers 202 once store has stored its argument.
func (a *API) addCommand(path string, r *route, argument reflect.Type, options []Option, store func(ctx context.Context, id string, arg any) error) {
	r.repeatable = true
	r.serveWrite(argument, func(ctx context.Context, x *exchange, arg any) error { return x.accept(store(ctx, x.id, arg)) })
	a.add(http.MethodPost, path, r, options)
}

// Status exposes a run as a GET, which streams as that of [Get] does. An unknown run gets 404. The response
// is what body returns; result is zero unless the run has succeeded. The texts of errors in a run may be
// internal, so do not return it whole to clients that you do not trust. Its field Rejection is meant for them.
func Status[I, R, B any](api *API, path string, of workflow.Target[I, R], body func(run workflow.Run, result R) B, options ...Option) {
	withRuns(api, path, of, func(runs *workflow.Runs[I, R]) {
		api.addStatus(path, callOf(api, runs, "status"), runs.Manager, reflect.TypeFor[B](), options, func(ctx context.Context, id string, run workflow.Run) (_ any, err error) {
			var result R
			if run.Status == workflow.Succeeded {
				if result, err = runs.Result(ctx, id); err != nil {
					return nil, err
				}
			}
			return new(body(run, result)), nil
		})
	})
}

// addStatus adds the route of [Status]. describe returns a pointer to a body.
func (a *API) addStatus(path string, call Call, runs *workflow.Manager, body reflect.Type, options []Option, describe func(context.Context, string, workflow.Run) (any, error)) {
	view := operation{call: call, argument: reflect.TypeFor[entity.None](), result: body}
	view.invoke = func(ctx context.Context, id string, _ any) (any, error) {
		run, err := runs.Status(ctx, id)
		if err != nil {
			return nil, err
		}
		return describe(ctx, id, run)
	}
	r := a.addView(path, view, options, func(ctx context.Context, id string, _ any, after int64, yield func(update) bool) {
		for u, err := range runs.Watch(ctx, id, after) {
			var value any
			if u.Deleted {
				err = workflow.ErrNotFound
			} else if err == nil {
				value, err = describe(ctx, id, u.Value)
			}
			if !yield(update{seq: u.Seq, value: value, err: err}) {
				return
			}
		}
	})
	a.statuses[r.call.Type] = append(a.statuses[r.call.Type], r)
}

// anyRuns is a *workflow.Runs of any types.
type anyRuns interface {
	streams.Source
	Name() string
}

// callOf describes a route of a workflow, and has the API report to that workflow's node.
func callOf(a *API, runs anyRuns, method string) Call {
	if owner := streams.OwnerOf(runs); owner != nil && a.statusCounts == nil {
		a.statusCounts, a.record = &observe.Of(owner.Node).Statuses, outcomes.Of(owner.Node.Component)
	}
	return Call{Type: workflow.TypePrefix + runs.Name(), Method: method}
}

// accept answers 202, if there is no error or the route accepts it.
func (x *exchange) accept(err error) error {
	for _, m := range x.route.errors {
		if m.status == http.StatusAccepted && errors.Is(err, m.err) {
			err = nil
		}
	}
	if err != nil {
		return err
	}
	if x.route.starts {
		return x.acceptRun()
	}
	return x.respond(http.StatusAccepted, entity.None{})
}
