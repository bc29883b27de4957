package gateway

import (
	"fmt"
	"log/slog"
	"net/http"
	"net/url"
	"reflect"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/troupe-go/troupe/entity"
)

// FixedID makes all requests of a route reach one entity or run. Its path then needs no wildcard. One that
// it has does not select the entity, so adding the route logs a warning.
func FixedID(id string) Option {
	return func(r *route) {
		if id == "" || r.ownID() {
			r.refuse("FixedID needs an ID, and excludes IDFrom")
		}
		r.call.ID = id
	}
}

// IDFrom takes the ID from the request instead of the path's wildcards, of which there may then be none.
// f gets the validated argument, and a request whose context has the caller. An empty ID gives 400.
//
// Authorization comes first and sees an empty Call.ID, so f must return only IDs that the caller may use.
// For a socket, f runs again after each authorization, and another ID closes it with 4403.
func IDFrom[A any](f func(r *http.Request, arg A) string) Option {
	var derive func(*http.Request, any) string
	if f != nil {
		derive = func(r *http.Request, arg any) string { return f(r, *arg.(*A)) }
	}
	return deriveID(reflect.TypeFor[A](), derive)
}

func deriveID(argument reflect.Type, derive func(*http.Request, any) string) Option {
	return func(r *route) {
		if derive == nil || argument != r.takes || r.ownID() {
			r.refuse(fmt.Sprintf("IDFrom needs a function that takes %v, and excludes FixedID", r.takes))
		}
		r.deriveID = derive
	}
}

// checkID finds the paths that seem to name another ID than they reach.
func (a *API) checkID(r *route) {
	names := r.path.wildcards
	if r.call.ID != "" && len(names) > 0 && !r.lists {
		a.Log.Warn("gateway sends all values of a route's wildcards to its FixedID; for an ID of each, use IDFrom", slog.String("route", r.pattern))
	}
	for _, other := range a.allRoutes() {
		if other.call.Type != r.call.Type || !r.idFromPath() || !other.idFromPath() || slices.Equal(names, other.path.wildcards) {
			continue
		}
		if slices.Equal(slices.Sorted(slices.Values(names)), slices.Sorted(slices.Values(other.path.wildcards))) {
			r.refuse("it has the wildcards of " + other.pattern + " in another order, so it would reach other IDs")
		}
	}
}

// ownID reports whether the route's ID is not made of its wildcards.
func (r *route) ownID() bool { return r.call.ID != "" || r.deriveID != nil }

// idFromPath reports whether the route's wildcards name an entity or a run.
func (r *route) idFromPath() bool { return !r.ownID() && !r.lists }

func joinID(values []string) string {
	if len(values) == 1 {
		return values[0]
	}
	return entity.JoinID(values[0], values[1], values[2:]...)
}

// identify sets the ID that the path gives, and the request's path values.
func (x *exchange) identify(values []string) error {
	r := x.route
	for i, name := range r.path.wildcards {
		if !utf8.ValidString(values[i]) {
			return invalid("the ID is not UTF-8")
		}
		// With one wildcard, Call.ID has its value, and an outer router may use the same name.
		if len(values) > 1 || !r.idFromPath() || x.r.PathValue(name) == "" {
			x.r.SetPathValue(name, values[i])
		}
	}
	if r.ownID() || len(values) == 0 {
		x.id = r.call.ID
		return nil
	}
	x.id = joinID(values)
	if len(values) == 1 && !r.lists && x.api.joined(r.call.Type, x.id) {
		return invalid("the ID has slashes, and belongs to a route with several wildcards")
	}
	return nil
}

// A shape is a number of wildcards from which a route builds the IDs of a type.
type shape struct {
	typ   string
	parts int
}

// joined reports whether a route with several wildcards could give an ID.
func (a *API) joined(typ, id string) bool {
	parts := strings.Count(id, "/") + 1
	return parts > 1 && a.shapes[shape{typ, parts}]
}

// identifyBy sets the ID of a route with [IDFrom]. arg is a pointer.
func (x *exchange) identifyBy(arg any) error {
	if x.route.deriveID == nil {
		return nil
	}
	x.id, x.arg = x.route.deriveID(x.r, arg), arg
	if x.id == "" {
		return invalid("the request does not say which ID it is for")
	}
	return nil
}

// valuesFor returns the values of the wildcards with which a route reaches the exchange's ID.
func (x *exchange) valuesFor(to *route) (values []string, ok bool) {
	names := to.path.wildcards
	switch {
	case to.ownID():
		for _, name := range names {
			values = append(values, x.r.PathValue(name))
		}
		ok = to.call.ID == x.id || to.deriveID != nil && x.route.deriveID != nil
	case len(names) == 1:
		values, ok = []string{x.id}, !x.api.joined(to.call.Type, x.id)
	default:
		values = entity.SplitID(x.id)
		ok = len(values) == len(names) && joinID(values) == x.id
	}
	return values, ok && !slices.Contains(values, "")
}

// urlOf returns a path with its wildcards filled, under the prefix at which the API is mounted.
func (x *exchange) urlOf(p *path, values []string) string {
	var segments []string
	if sent, err := url.ParseRequestURI(x.r.RequestURI); err == nil {
		all := segmentsOf(sent)
		segments = all[:max(len(all)-len(x.route.path.segments), 0)]
	}
	for _, s := range p.segments {
		if isWildcard(s) {
			s, values = values[0], values[1:]
		}
		segments = append(segments, s)
	}
	var text strings.Builder
	for _, s := range segments {
		switch s {
		case "": // two slashes would begin a host's name
		case ".", "..":
			text.WriteString("/" + strings.Repeat("%2E", len(s)))
		default:
			text.WriteString("/" + url.PathEscape(s))
		}
	}
	return text.String()
}
