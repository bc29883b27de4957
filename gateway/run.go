package gateway

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"reflect"
	"slices"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/internal/workflows/runlog"
	"github.com/troupe-go/troupe/workflow"
)

// Run is [Start] that waits for the run's result, and answers 200 with it. If the run takes longer than
// [Wait] allows, it answers 202 with the URL of the workflow's [Status] route in Location, so add that
// route first. A repeat waits again, and a client that disconnects does not cancel the run.
//
// A run that has failed gets 422, or the status that [OnError] sets. One that was cancelled or terminated,
// or has passed its deadline, gets 409.
func Run[I, R any](api *API, path string, of workflow.Target[I, R], options ...Option) {
	withRuns(api, path, of, func(runs *workflow.Runs[I, R]) {
		api.addRun(path, waitable{
			runs: runs.Manager, call: callOf(api, runs, "start"), input: reflect.TypeFor[I](), output: reflect.TypeFor[R](),
			start: func(ctx context.Context, id string, input any) error { return runs.Start(ctx, id, *input.(*I)) },
			result: func(ctx context.Context, id string) (any, error) {
				result, err := runs.Result(ctx, id)
				return &result, err
			},
		}, options)
	})
}

// Wait sets how long a route of [Run] waits for the result. The default is the API's Timeout.
func Wait(d time.Duration) Option {
	return func(r *route) {
		if d <= 0 || !r.waits {
			r.refuse("Wait needs a positive duration, and is for Run")
		}
		r.wait = d
	}
}

// A waitable is a workflow.Runs of any types. Its input and result are pointers.
type waitable struct {
	runs          *workflow.Manager
	call          Call
	input, output reflect.Type
	start         func(ctx context.Context, id string, input any) error
	result        func(ctx context.Context, id string) (any, error)
}

func (a *API) addRun(path string, w waitable, options []Option) {
	r := &route{call: w.call, result: schemaOf(w.output), async: true, starts: true, waits: true, repeatable: true}
	r.serveWrite(w.input, func(ctx context.Context, x *exchange, input any) error {
		if err := w.start(ctx, x.id, input); err != nil {
			return err
		}
		if x.prefersAsync() {
			x.w.Header().Set("Preference-Applied", "respond-async")
			return x.acceptRun()
		}
		return x.awaitRun(w)
	})
	a.add(http.MethodPost, path, r, options)
	fits := func(status *route) bool {
		return r.ownID() || !status.ownID() && len(status.idWildcards()) == len(r.idWildcards())
	}
	if !slices.ContainsFunc(a.statuses[r.call.Type], fits) {
		r.refuse("first add a Status route of the workflow with as many wildcards, to which a slow run's 202 can point")
	}
}

// awaitRun responds with the end of a run that is stored, or with 202.
func (x *exchange) awaitRun(w waitable) error {
	ctx, cancel := context.WithTimeout(x.traced(), cmp.Or(x.route.wait, x.api.Timeout))
	defer cancel()
	closing := x.shutdown()
	go func() {
		if woken := wake.Await(ctx, closing); woken {
			cancel()
		}
	}()
	result, err := w.result(ctx, x.id)
	_ = http.NewResponseController(x.w).SetWriteDeadline(time.Now().Add(2 * x.api.Timeout)) // the server's may have passed
	switch {
	case err == nil:
		return x.respond(http.StatusOK, result)
	case ctx.Err() != nil:
		return x.acceptRun()
	}
	return x.explainRun(w)
}

// explainRun responds after a wait has returned an error. That may be the run's own, whatever it wraps, or
// that of the wait, so the status decides.
func (x *exchange) explainRun(w waitable) error {
	ctx, cancel := context.WithTimeout(x.traced(), x.api.Timeout)
	defer cancel()
	run, err := w.runs.Status(ctx, x.id)
	if errors.Is(err, workflow.ErrNotFound) {
		return &problem{Status: http.StatusConflict, Code: "run-terminated", Detail: "the run was deleted"}
	} else if err != nil || !run.Status.Finished() {
		return x.acceptRun()
	}
	result, err := w.result(ctx, x.id)
	switch {
	case err == nil:
		return x.respond(http.StatusOK, result)
	case ctx.Err() != nil:
		return x.acceptRun()
	case run.Status == workflow.Succeeded:
		return x.hide(err, http.StatusInternalServerError, "internal", "the run has succeeded, but its result cannot be read")
	}
	return x.failureOf(run.Status, err)
}

// failureOf decides what a client learns of a run that has not succeeded.
func (x *exchange) failureOf(status workflow.Status, err error) *problem {
	p := &problem{Status: http.StatusUnprocessableEntity, Code: "run-failed"}
	switch {
	case status == workflow.Terminated:
		p = &problem{Status: http.StatusConflict, Code: "run-terminated", Detail: "the run was terminated"}
	case status == workflow.Cancelled:
		p = &problem{Status: http.StatusConflict, Code: "run-cancelled", Detail: "the run was cancelled"}
	case errors.Is(err, workflow.ErrDeadline):
		p = &problem{Status: http.StatusConflict, Code: "run-timed-out", Detail: "the run's deadline has passed"}
	case errors.Is(err, entity.ErrNoCaller):
		p.Status, p.Detail = http.StatusUnauthorized, "the run was started without valid credentials"
	default:
		p.Detail = cmp.Or(runlog.ApplicationErrorIn(err), refusalIn(err))
	}
	for _, m := range x.route.errors {
		if errors.Is(err, m.err) {
			return &problem{Status: m.status, Code: p.Code, Detail: m.detail}
		}
	}
	if p.Detail == "" {
		return x.hide(err, p.Status, p.Code, "the run has failed; the cause is stored with it")
	}
	return p
}

// refusalIn describes a refusal of a run's call that the client's input can cause, or returns "". Its texts differ from
// those of the errors, which would be about the client's own request.
func refusalIn(err error) string {
	const calleeNotFound = entity.Error("entity: another entity that the call needs was not found")
	switch {
	case errors.Is(err, entity.ErrNotFound), errors.Is(err, calleeNotFound):
		return "an entity that the run needs was not found"
	case errors.Is(err, entity.ErrDuplicate):
		return "a value that must be unique is already in use"
	case errors.Is(err, workflow.ErrOtherInput):
		return "another run that it needs was started with a different input"
	}
	return ""
}

// acceptRun answers 202 with the URL of the run's status, if a route has one. That of the same path comes first.
func (x *exchange) acceptRun() error {
	location := ""
	for _, status := range x.api.statuses[x.route.call.Type] {
		if values, ok := x.valuesFor(status); ok && (location == "" || status.path == x.route.path) {
			location = x.urlOf(status.path, values)
		}
	}
	if location != "" {
		x.w.Header().Set("Location", location)
	}
	if x.route.waits {
		x.w.Header().Set("Retry-After", "0") // a repeat waits again, unlike that of a start
	}
	return x.respond(http.StatusAccepted, entity.None{})
}
