package gateway

import (
	"fmt"
	"net/http"
	"net/url"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/troupe-go/troupe/internal/basics/outcomes"
	"github.com/troupe-go/troupe/internal/basics/sorting"
)

// A route is one verb of a path.
type route struct {
	call    Call // without the ID, unless that is fixed
	pattern string
	serve   func(*exchange) error
	socket  *socketRoute // in place of serve
	errors  []mapping
	path    *path
	series  *outcomes.Series // nil if the API has no node

	takes    reflect.Type                    // of the argument
	deriveID func(*http.Request, any) string // see IDFrom
	wait     time.Duration                   // see Wait
	doc      routeDoc

	fromPath  []string // the wildcards that are a part of the argument; see FromPath
	unchecked []string // see Unchecked

	argument *schema
	result   *schema // nil if the route only answers 202
	streams  bool
	chunks   bool // it always streams
	lists    bool // its wildcards are a prefix of an index, and no ID
	queries  bool // it calls a function of Query
	unique   bool // its type has a unique index
	keyed    bool // it passes Idempotency-Key on

	async      bool // it honours Prefer: respond-async
	starts     bool // a run, so its 202 has a Location
	waits      bool // for a run's result
	repeatable bool // a repeat with the same key is not applied again

	renewal renewal // of its streams or sockets
}

// A path has the routes of one pattern. http.ServeMux cannot do this job: it redirects IDs that are
// dots, does not match the ID "/", and decodes an escaped slash if another character lacks its escape.
type path struct {
	text      string
	segments  []string
	wildcards []string // their names
	routes    map[string]*route
}

var pathSyntax = regexp.MustCompile(`^(/([\w.~:@-]+|\{[A-Za-z_]\w*\}))+$`)

func isWildcard(segment string) bool { return segment[0] == '{' }

// match returns the values of the wildcards, if a request's segments fit.
func (p *path) match(segments []string) (values []string, ok bool) {
	if !slices.EqualFunc(p.segments, segments, func(own, s string) bool { return s == own || s != "" && isWildcard(own) }) {
		return nil, false
	}
	for i, own := range p.segments {
		if isWildcard(own) {
			values = append(values, segments[i])
		}
	}
	return values, true
}

// overlaps reports whether a request could match both paths.
func (p *path) overlaps(segments []string) bool {
	return slices.EqualFunc(p.segments, segments, func(a, b string) bool { return a == b || isWildcard(a) || isWildcard(b) })
}

func (a *API) add(verb, text string, r *route, options []Option) {
	r.pattern = verb + " " + text
	if !pathSyntax.MatchString(text) {
		r.refuse("each segment of the path must be a word or a wildcard, as in /wallets/{id}/deposit")
	} else if r.call.Type == "" {
		r.refuse("the operation's declaration is invalid; Join returns the cause")
	}
	for _, o := range options {
		o(r)
	}
	a.checkRenewal(r)
	a.checkDocument(r)
	r.refuseIgnoredChecks()
	r.path = a.pathFor(r, verb, text)
	r.checkFromPath()
	a.checkID(r)
	a.checkQueryType(r)
	r.path.routes[verb] = r
	if a.record != nil {
		r.series = a.record.Series(outcomes.Route, r.call.Type, r.pattern)
	}
}

// pathFor returns the path with a text, which it adds unless another verb has.
func (a *API) pathFor(r *route, verb, text string) *path {
	p := &path{text: text, segments: strings.Split(text[1:], "/"), routes: map[string]*route{}}
	for _, s := range p.segments {
		if name := strings.Trim(s, "{}"); isWildcard(s) && slices.Contains(p.wildcards, name) {
			r.refuse("two wildcards have the name " + name)
		} else if isWildcard(s) {
			p.wildcards = append(p.wildcards, name)
		}
	}
	if p.overlaps([]string{documentPath[1:]}) {
		r.refuse("it overlaps " + documentPath)
	}
	for _, other := range a.paths {
		if other.text == text && other.routes[verb] == nil {
			return other
		} else if other.overlaps(p.segments) {
			r.refuse("it overlaps " + other.text)
		}
	}
	a.paths = append(a.paths, p)
	return p
}

// A routeError is the value with which adding an invalid route panics. entity.Join returns it instead.
type routeError struct{ pattern, why string }

func (e routeError) Error() string { return fmt.Sprintf("gateway: route %q: %s", e.pattern, e.why) }

func (r *route) refuse(why string) { panic(routeError{r.pattern, why}) }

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
		values, ok := p.match(segments)
		if !ok {
			continue
		}
		x.route = p.routes[verb]
		if x.route == nil {
			return x.wrongVerb(sorting.Keys(p.routes)...)
		}
		nameSpan(x.r, p)
		x.r.Pattern = x.route.pattern // as http.ServeMux does; tracing middleware names its span by it
		return x.identify(values)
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
