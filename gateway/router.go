package gateway

import (
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
)

// A route is one verb of a path.
type route struct {
	call    Call // without the ID
	pattern string
	serve   func(*exchange) error
	errors  []mapping
	doc     routeDoc

	argument *schema
	result   *schema // nil if the route only answers 202
	accepts  bool    // it can answer 202
	streams  bool
	keyed    bool // it passes Idempotency-Key on
}

// A path has the routes of one pattern. http.ServeMux cannot do this job: it redirects IDs that are
// dots, does not match the ID "/", and decodes an escaped slash if another character lacks its escape.
type path struct {
	text     string
	segments []string
	wildcard int // the index of the ID
	routes   map[string]*route
}

var pathSyntax = regexp.MustCompile(`^(/[\w.~:@-]+)*/\{[A-Za-z_]\w*\}(/[\w.~:@-]+)*$`)

func (p *path) parameter() string { return strings.Trim(p.segments[p.wildcard], "{}") }

// matches compares segments, except the ID and the one at index skip.
func (p *path) matches(segments []string, skip int) bool {
	if len(segments) != len(p.segments) {
		return false
	}
	for i, s := range segments {
		if s == "" || i != p.wildcard && i != skip && s != p.segments[i] {
			return false
		}
	}
	return true
}

func (a *API) add(verb, text string, r *route, options []Option) {
	r.pattern = verb + " " + text
	if !pathSyntax.MatchString(text) {
		r.refuse("the path needs exactly one wildcard, as in /wallets/{id}/deposit")
	} else if r.call.Type == "" {
		r.refuse("the operation's declaration is invalid; Join returns the cause")
	}
	for _, o := range options {
		o(r)
	}
	a.checkDocument(r)
	p := &path{text: text, segments: strings.Split(text[1:], "/"), routes: map[string]*route{verb: r}}
	p.wildcard = slices.IndexFunc(p.segments, func(s string) bool { return s[0] == '{' })
	if len(p.segments) == 1 {
		r.refuse("it overlaps " + documentPath)
	}
	for _, other := range a.paths {
		if other.text == text && other.routes[verb] == nil {
			other.routes[verb] = r
			return
		} else if other.matches(p.segments, p.wildcard) {
			r.refuse("it overlaps " + other.text)
		}
	}
	a.paths = append(a.paths, p)
}

func (r *route) refuse(why string) { panic(fmt.Sprintf("gateway: route %q: %s", r.pattern, why)) }

// segmentsOf splits a path at the slashes that the client did not escape.
func segmentsOf(u *url.URL) []string {
	if plain, err := url.PathUnescape(u.RawPath); err != nil || plain != u.Path {
		return strings.Split(strings.TrimPrefix(u.Path, "/"), "/")
	}
	segments := strings.Split(strings.TrimPrefix(u.RawPath, "/"), "/")
	for i, s := range segments {
		segments[i], _ = url.PathUnescape(s) // the whole path is valid
	}
	return segments
}

func (x *exchange) findRoute() error {
	segments, verb := segmentsOf(x.r.URL), x.r.Method
	if verb == http.MethodHead {
		verb = http.MethodGet
	}
	for _, p := range x.api.paths {
		if !p.matches(segments, -1) {
			continue
		}
		if x.route, x.id = p.routes[verb], segments[p.wildcard]; x.route == nil {
			return x.wrongVerb(slices.Sorted(maps.Keys(p.routes))...)
		}
		x.r.Pattern = x.route.pattern // as http.ServeMux does; tracing middleware names its span by it
		return nil
	}
	return &problem{Status: http.StatusNotFound, Code: "no-route", Detail: "no route has this path; " + documentPath + " lists them"}
}

func (x *exchange) wrongVerb(allowed ...string) error {
	if slices.Contains(allowed, http.MethodGet) {
		allowed = append(allowed, http.MethodHead)
	}
	x.w.Header().Set("Allow", strings.Join(allowed, ", "))
	return &problem{Status: http.StatusMethodNotAllowed, Code: "no-route", Detail: "use " + strings.Join(allowed, " or ")}
}
