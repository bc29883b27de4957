package web

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/troupe-go/troupe/internal/basics/printable"
)

// A Router serves a table of routes.
type Router struct {
	base   string
	guard  *Guard
	routes []Route
	record func(action string, r *http.Request)
}

// NewRouter returns the router of the routes below a base path, which is empty or has a slash only at its
// start. It calls record with the audit text of each change that succeeds. It panics if a route is
// invalid, because the table is fixed when the program is compiled.
func NewRouter(base string, g *Guard, routes []Route, record func(action string, r *http.Request)) *Router {
	for _, r := range routes {
		if err := r.check(); err != nil {
			panic(fmt.Sprintf("manage: route %s %s: %v", r.Method, r.Pattern, err))
		}
	}
	return &Router{base: base, guard: g, routes: routes, record: record}
}

// Routes returns the table, which the caller must not change.
func (rt *Router) Routes() []Route { return rt.routes }

func (rt *Router) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	path, ok := strings.CutPrefix(r.URL.EscapedPath(), rt.base)
	if !ok {
		http.NotFound(w, r)
		return
	}
	found, r := rt.find(path, r)
	if r = rt.guard.enter(w, r, slices.ContainsFunc(found, func(o Route) bool { return o.Access == Public })); r == nil {
		return
	}
	found = slices.DeleteFunc(found, func(o Route) bool { return o.exists != nil && !o.exists(r) })
	i := slices.IndexFunc(found, func(o Route) bool { return o.Method == r.Method || o.Method == http.MethodGet && isRead(r) })
	switch {
	case i < 0, found[i].Access == Change && !rt.guard.hasToken():
		rt.refuseMethod(w, r, found)
	case found[i].Access.isChange():
		rt.change(w, r, found[i])
	case rt.guard.admits(w, r, found[i].Access):
		found[i].serve(w, r)
	}
}

func isRead(r *http.Request) bool { return r.Method == http.MethodGet || r.Method == http.MethodHead }

// find returns the routes of the first pattern that a path fits, and a request with its wildcards.
func (rt *Router) find(path string, r *http.Request) ([]Route, *http.Request) {
	for _, first := range rt.routes {
		values, fits := match(first.Pattern, path)
		if !fits {
			continue
		}
		routes := slices.DeleteFunc(slices.Clone(rt.routes), func(o Route) bool { return o.Pattern != first.Pattern })
		return routes, r.WithContext(context.WithValue(r.Context(), wildcardsKey{}, values))
	}
	return nil, r
}

// refuseMethod answers a request whose method none of the path's routes serves. A node without a token
// lists no changes, and hides a path that has nothing but routes with the access [Change].
func (rt *Router) refuseMethod(w http.ResponseWriter, r *http.Request, routes []Route) {
	hasToken := rt.guard.hasToken()
	if !slices.ContainsFunc(routes, func(o Route) bool { return hasToken || o.Access != Change }) {
		http.NotFound(w, r)
		return
	}
	var methods []string
	for _, o := range routes {
		if o.Method == http.MethodGet {
			methods = append(methods, http.MethodGet, http.MethodHead)
		} else if hasToken {
			methods = append(methods, o.Method)
		}
	}
	w.Header().Set("Allow", strings.Join(methods, ", "))
	http.Error(w, "HTTP method not allowed, supported methods: "+strings.Join(methods, ", "), http.StatusMethodNotAllowed)
}

// change serves a request that is not a read.
func (rt *Router) change(w http.ResponseWriter, r *http.Request, route Route) {
	switch {
	case !rt.guard.hasToken():
		http.Error(w, "changes are not allowed: this node is managed read-only", http.StatusForbidden)
	case r.URL.Query().Has("dryRun"): // It belongs in the form. Ignoring it here would make the change.
		WriteError(w, ErrDryRun)
	case rt.guard.admits(w, r, route.Access):
		r.Body = http.MaxBytesReader(w, r.Body, route.maxBody)
		if route.Access == Call {
			route.serve(w, r)
		} else if hasChanged := serveChange(w, r, route.serve); hasChanged {
			rt.record(printable.Text(route.describe(r)), r)
		}
	}
}
