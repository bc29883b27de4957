package gateway

import (
	"fmt"
	"net/http"
	"net/url"
	"reflect"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/troupe-go/troupe/entity"
)

// FixedID makes all requests of a route reach one entity or run. Except for a [List], its path must have no
// wildcard but those of [FromPath]. For one entity for each tenant, use a wildcard or [IDFrom] instead.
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

// checkID refuses a path that seems to name another ID than it reaches.
func (a *API) checkID(r *route) {
	names := r.idWildcards()
	if r.call.ID != "" && len(names) > 0 && !r.lists {
		r.refuse("with FixedID, all values of {" + names[0] + "} would share one ID; for an ID of each, use gateway.IDFrom or remove FixedID")
	}
	if !r.idFromPath() {
		return
	}
	if len(names) == 0 {
		r.refuse("the path needs a wildcard for the ID, or the option FixedID or IDFrom")
	}
	for _, other := range a.allRoutes() {
		if other.call.Type == r.call.Type && other.idFromPath() {
			r.checkSameIDs(other)
		}
	}
}

// checkSameIDs refuses a route whose wildcards make other IDs than those of another route of its type.
func (r *route) checkSameIDs(other *route) {
	names, others := r.idWildcards(), other.idWildcards()
	if len(names) != len(others) {
		r.refuse(fmt.Sprintf("its ID is made of the wildcards %v, but that of %s of %v, so they would reach different entities; "+
			"pass a wildcard that belongs to the argument to gateway.FromPath, or choose the ID with gateway.IDFrom", names, other.pattern, others))
	}
	for i, name := range names {
		if name != others[i] && slices.Contains(others, name) {
			r.refuse("it has the wildcards of " + other.pattern + " in another order, so it would reach other IDs")
		}
	}
}

// idWildcards returns the names of the wildcards that are no part of the argument.
func (r *route) idWildcards() []string {
	return slices.DeleteFunc(slices.Clone(r.path.wildcards), func(name string) bool { return slices.Contains(r.fromPath, name) })
}

// ownID reports whether the route's ID is not made of its wildcards.
func (r *route) ownID() bool { return r.call.ID != "" || r.deriveID != nil }

// idFromPath reports whether the route's wildcards name an entity or a run.
func (r *route) idFromPath() bool { return !r.ownID() && !r.lists && !r.queries }

func joinID(values []string) string {
	if len(values) == 1 {
		return values[0]
	}
	return entity.JoinID(values[0], values[1], values[2:]...)
}

// identify sets the ID that the path gives, and the request's path values.
func (x *exchange) identify(values []string) error {
	r := x.route
	parts := make([]string, 0, len(values)) // of the ID
	for i, name := range r.path.wildcards {
		if !utf8.ValidString(values[i]) {
			return invalid("the path is not UTF-8")
		}
		// With one wildcard, Call.ID has its value, and an outer router may use the same name.
		if len(values) > 1 || !r.idFromPath() || x.r.PathValue(name) == "" {
			x.r.SetPathValue(name, values[i])
		}
		if !slices.Contains(r.fromPath, name) {
			parts = append(parts, values[i])
		}
	}
	x.id = r.call.ID
	if !r.ownID() && len(parts) > 0 {
		x.id = joinID(parts)
	}
	return nil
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
	if x.bypassesJoinedRoute() {
		return invalid("the ID has slashes, and belongs to a route with several wildcards")
	}
	return nil
}

// bypassesJoinedRoute reports whether one wildcard supplies a whole ID that another route builds from several.
// The request would then reach that entity without the authorization of its parts.
func (x *exchange) bypassesJoinedRoute() bool {
	parts := strings.Count(x.id, "/") + 1
	isWholeID := func(wildcard string) bool { return x.r.PathValue(wildcard) == x.id }
	if parts == 1 || x.route.lists || !slices.ContainsFunc(x.route.path.wildcards, isWholeID) {
		return false
	}
	return slices.ContainsFunc(x.api.allRoutes(), func(other *route) bool {
		return other.call.Type == x.route.call.Type && other.idFromPath() && len(other.idWildcards()) == parts
	})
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
		values, ok = []string{x.id}, true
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
