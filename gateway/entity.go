package gateway

import (
	"context"
	"net/http"
	"reflect"
	"strings"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/basics/extension"
	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/internal/basics/outcomes"
	"github.com/troupe-go/troupe/internal/entities/entityhook"
	"github.com/troupe-go/troupe/internal/entities/index"
	"github.com/troupe-go/troupe/internal/entities/live"
	"github.com/troupe-go/troupe/internal/operations/accept"
)

// Post exposes an operation. The request's body is its argument, and the response its result, both as
// JSON. If the argument has a method Validate() error, an error of it gives 422 with its text.
//
// The header Idempotency-Key becomes entity.WithKey. With "Prefer: respond-async", a call of a durable
// entity is stored and answered with 202; see [IgnoreAsync].
func Post[S, A, R any](api *API, path string, to entity.Target[S], op entity.Op[S, A, R], options ...Option) {
	addMethod(api, http.MethodPost, path, to, op, options)
}

// Put is [Post] with the verb PUT.
func Put[S, A, R any](api *API, path string, to entity.Target[S], op entity.Op[S, A, R], options ...Option) {
	addMethod(api, http.MethodPut, path, to, op, options)
}

// Patch is [Post] with the verb PATCH.
func Patch[S, A, R any](api *API, path string, to entity.Target[S], op entity.Op[S, A, R], options ...Option) {
	addMethod(api, http.MethodPatch, path, to, op, options)
}

// Delete is [Post] with the verb DELETE.
func Delete[S, A, R any](api *API, path string, to entity.Target[S], op entity.Op[S, A, R], options ...Option) {
	addMethod(api, http.MethodDelete, path, to, op, options)
}

func addMethod[S, A, R any](api *API, verb, path string, to entity.Target[S], op entity.Op[S, A, R], options []Option) {
	withClient(api, path, to, func(c *entity.Client[S]) { api.addOperation(verb, path, bind(c, op), options) })
}

// An operation is an entity.Op of any types, bound to its client. Its argument and result are pointers.
type operation struct {
	call             Call
	client           any
	durable          bool
	argument, result reflect.Type
	invoke           invoker
	store            func(ctx context.Context, id string, arg any) error
}

// An invoker makes a call. It takes and returns pointers.
type invoker func(ctx context.Context, id string, arg any) (result any, err error)

func bind[S, A, R any](to *entity.Client[S], op entity.Op[S, A, R]) operation {
	o := operation{client: to, argument: reflect.TypeFor[A](), result: reflect.TypeFor[R]()}
	o.call.Type, o.call.Method, o.durable = entityhook.Describe(op)
	o.invoke = func(ctx context.Context, id string, arg any) (any, error) {
		result, err := op(ctx, to, id, *arg.(*A))
		return &result, err
	}
	o.store = func(ctx context.Context, id string, arg any) error { return op.SendDurable(ctx, to, id, *arg.(*A)) }
	return o
}

func (a *API) addOperation(verb, path string, op operation, options []Option) {
	r := &route{call: op.call, result: schemaOf(op.result), keyed: op.durable, async: op.durable, repeatable: op.durable}
	reportTo(a, op.client)
	r.unique = entities.HasUnique(op.client)
	r.serveWrite(op.argument, func(ctx context.Context, x *exchange, arg any) error {
		if x.prefersAsync() {
			if err := op.store(fromHTTP(ctx), x.id, arg); err != nil {
				return err
			}
			x.w.Header().Set("Preference-Applied", "respond-async")
			return x.accept(nil)
		}
		result, err := op.invoke(ctx, x.id, arg)
		if err != nil {
			return err
		}
		return x.respond(http.StatusOK, result)
	})
	a.add(verb, path, r, options)
}

// AllowUnknownFields makes a route skip the fields of a body that its argument lacks, at any depth. Use it
// for a webhook, whose sender adds fields without notice. The known fields are checked as usual.
func AllowUnknownFields() Option {
	return func(r *route) { r.argument = r.argument.allowingUnknown() }
}

// IgnoreAsync makes a route ignore "Prefer: respond-async", so that each client learns of a rejection.
func IgnoreAsync() Option {
	return func(r *route) { r.async = false }
}

func (x *exchange) prefersAsync() bool {
	return x.route.async && lists(x.r.Header["Prefer"], "respond-async")
}

// Get exposes a view. Its argument is entity.None, or a struct of strings, numbers and booleans that the
// query parameters fill. With a client from WithMaxAge, the node's cache answers authorized requests.
//
// A client that accepts text/event-stream gets the view's result after each change,
// as an event whose id is the entity's Seq. The header Last-Event-ID or the query parameter lastEventId
// resumes the stream, on any node. Because of those streams, the route needs [Reauthorize] or [AuthorizeOnce].
func Get[S, A, R any](api *API, path string, to entity.Target[S], view entity.ViewOp[S, A, R], options ...Option) {
	withClient(api, path, to, func(to *entity.Client[S]) {
		api.addView(path, bind(to, entity.Op[S, A, R](view)), options, func(ctx context.Context, id string, arg any, after int64, yield func(update) bool) {
			for u, err := range view.Watch(ctx, to, id, *arg.(*A), after) {
				if !yield(update{seq: u.Seq, value: &u.Value, deleted: u.Deleted, err: err}) {
					return
				}
			}
		})
	})
}

// A watcher passes the updates of a view to yield, as a source does. arg is a pointer.
type watcher func(ctx context.Context, id string, arg any, after int64, yield func(update) bool)

// addView adds a GET route that can stream.
func (a *API) addView(path string, view operation, options []Option, watch watcher) *route {
	r := &route{call: view.call, streams: true}
	reportTo(a, view.client)
	r.serveRead(view, watch)
	a.add(http.MethodGet, path, r, options)
	if !fitsQuery(r.argument) && !r.isAllFromPath() {
		r.refuse("the view's argument must be entity.None, or a struct of strings, numbers and booleans")
	}
	return r
}

// serveWrite makes a route decode its body and pass a pointer to it to call, which responds unless it fails.
func (r *route) serveWrite(argument reflect.Type, call func(context.Context, *exchange, any) error) {
	r.takes, r.argument = argument, argumentSchema(argument)
	r.serve = func(x *exchange) error {
		if err := admitRequest(x.api); err != nil {
			return err
		}
		defer x.api.requests.Add(-1)
		arg := reflect.New(argument).Interface()
		meter := &meter{api: x.api}
		defer meter.release()
		if body, err := meter.readBody(x); err != nil {
			return err
		} else if err := x.decodeArgument(body, arg); err != nil {
			return err
		}
		ctx, cancel := context.WithTimeout(x.traced(), x.api.Timeout)
		defer cancel()
		ctx, err := x.withKey(ctx)
		if err != nil {
			return err
		}
		if err := x.identifyBy(arg); err != nil {
			return err
		}
		return x.api.shares.run(x, func() error { return call(ctx, x, arg) })
	}
}

// serveRead makes a route answer with the result of view, or with the updates of watch.
func (r *route) serveRead(view operation, watch watcher) {
	r.takes = view.argument
	r.argument, r.result = argumentSchema(view.argument), schemaOf(view.result)
	r.serve = func(x *exchange) error {
		arg := reflect.New(view.argument).Interface()
		if query, err := queryAsJSON(x.r.URL.RawQuery, r.argument); err != nil {
			return err
		} else if err := x.decodeArgument(query, arg); err != nil {
			return err
		}
		if err := x.identifyBy(arg); err != nil {
			return err
		}
		x.w.Header().Add("Vary", "Accept")
		if r.chunks && x.r.Method == http.MethodHead {
			x.writeHeader(http.StatusOK, streamType)
			return nil
		}
		if r.chunks || r.streams && x.r.Method == http.MethodGet && accept.PrefersStream(x.r.Header["Accept"]) {
			return x.stream(func(ctx context.Context, after int64, yield func(update) bool) {
				watch(ctx, x.id, arg, after, yield)
			})
		}
		if err := admitRequest(x.api); err != nil {
			return err
		}
		defer x.api.requests.Add(-1)
		ctx, cancel := context.WithTimeout(x.traced(), x.api.Timeout)
		defer cancel()
		return x.api.shares.run(x, func() error {
			result, err := view.invoke(ctx, x.id, arg)
			if err != nil && r.queries {
				return x.queryFailure(err)
			} else if err != nil {
				return err
			}
			return x.respond(http.StatusOK, result)
		})
	}
}

// lists reports whether a header's comma-separated values include one, and do not give it the weight 0.
func lists(header []string, value string) bool {
	for item := range strings.SplitSeq(strings.ToLower(strings.Join(header, ",")), ",") {
		name, parameters, _ := strings.Cut(strings.Join(strings.Fields(item), ""), ";")
		if name == value {
			weight, weighted := strings.CutPrefix(parameters, "q=")
			return !weighted || strings.Trim(weight, "0.") != ""
		}
	}
	return false
}

// entityAccess is what routes need of package entity beyond its API. Each client is an *entity.Client of any type.
type entityAccess interface {
	// ReaderOf takes an *entity.Index.
	ReaderOf(x, client any) (*index.Reader, error)
	// HasUnique reports whether the client's type has a unique index.
	HasUnique(client any) bool
	// MetersOf returns the counts and the record of the client's node, or nil.
	MetersOf(client any) (*observe.Statuses, *outcomes.Record)
	// Bind takes entity.Operation values of the client's type.
	Bind(client any, operations []any) (*live.Binding, error)
	// IsFault reports whether an error shows a bug of the application.
	IsFault(err error) bool
}

var entities = extension.Open((*entity.Sandbox)(nil)).ForGateway().(entityAccess)
