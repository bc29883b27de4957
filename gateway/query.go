package gateway

import (
	"context"
	"errors"
	"net/http"
	"reflect"
	"slices"

	"github.com/troupe-go/troupe/entity"
)

// queryType is the Call.Type of the routes of [Query].
const queryType = "query"

// Query exposes a function that only reads, such as a query of a projection's table, as a GET. It gets
// the same authorization, validation, limits and OpenAPI entry as a view. The query parameters fill its
// argument, as for [Get]. id is made of the path's wildcards, and is empty if there are none. The
// context has the caller, and the node if the API is joined.
//
// The [Call] has the type "query", and the path as its method. An entity.Error gives 422, or the status
// that [OnError] sets. Any other error is logged and gives 503, since a read can always be repeated.
func Query[A, R any](api *API, path string, f func(ctx context.Context, id string, arg A) (R, error), options ...Option) {
	query := operation{argument: reflect.TypeFor[A](), result: reflect.TypeFor[R]()}
	if f != nil {
		query.invoke = func(ctx context.Context, id string, arg any) (any, error) {
			result, err := f(ctx, id, *arg.(*A))
			return &result, err
		}
	}
	api.addQuery(path, query, options)
}

func (a *API) addQuery(path string, query operation, options []Option) {
	r := &route{call: Call{Type: queryType, Method: path}, pattern: http.MethodGet + " " + path, queries: true}
	if query.invoke == nil {
		r.refuse("Query needs a function")
	}
	r.serveRead(query, nil)
	a.add(http.MethodGet, path, r, options)
	if !fitsQuery(r.argument) && !r.isAllFromPath() {
		r.refuse("the query's argument must be entity.None, or a struct of strings, numbers and booleans")
	}
}

// checkQueryType refuses an entity type with the name that queries have, because a rule of the
// authorization function for one of them would also admit the other.
func (a *API) checkQueryType(r *route) {
	isOther := func(other *route) bool { return other.call.Type == queryType && other.queries != r.queries }
	if r.call.Type == queryType && slices.ContainsFunc(a.allRoutes(), isOther) {
		r.refuse(`authorization could not tell the entity type "query" from the routes of Query; serve them with separate APIs`)
	}
}

// queryFailure returns the error of a query's function unchanged if it is a rejection or a bug.
func (x *exchange) queryFailure(err error) error {
	isListed := slices.ContainsFunc(x.route.errors, func(m mapping) bool { return errors.Is(err, m.err) })
	_, isConstant := errors.AsType[entity.Error](err)
	isRejection := (isConstant || isListed) && entity.OutcomeOf(err) == entity.Rejected && !errors.Is(err, entity.ErrTemporary)
	if isRejection || entities.IsFault(err) {
		return err
	}
	return x.hide(err, http.StatusServiceUnavailable, "not-handled", "the request had no effect; repeat it")
}
