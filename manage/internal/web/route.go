package web

import (
	"errors"
	"net/http"
	"net/url"
	"strings"
)

// A Route is one method of one pattern. Make it with [NewRoute].
//
// A pattern is compared with the escaped path, segment by segment. {name} matches any one segment, and
// {name...} the rest of the path. A wildcard at the end does not match an empty text. "/?" at the end
// allows a slash there. The path is not cleaned as by [http.ServeMux], because the URI of a member
// contains "//".
type Route struct {
	Method  string // GET also serves HEAD
	Pattern string
	Access  Access

	serve    http.HandlerFunc
	exists   func(*http.Request) bool   // nil if it always does
	describe func(*http.Request) string // the audit text of a change
	maxBody  int64                      // of a change
}

// NewRoute returns a route that takes a body of at most [MaxForm] bytes.
func NewRoute(method, pattern string, access Access, serve http.HandlerFunc) Route {
	return Route{Method: method, Pattern: pattern, Access: access, serve: serve, maxBody: MaxForm}
}

// If returns a route that exists only for the requests for which exists returns true. exists may read the wildcards.
func (r Route) If(exists func(*http.Request) bool) Route {
	r.exists = exists
	return r
}

// Body returns a route that takes a body of at most so many bytes.
func (r Route) Body(maxBytes int64) Route {
	r.maxBody = maxBytes
	return r
}

// Audit returns a route whose audit text is made from a template. In it, {operation} stands for the
// form's [Operation], and any other {name} for the wildcard or else the query parameter with that name.
func (r Route) Audit(template string) Route {
	return r.AuditBy(func(request *http.Request) string { return expand(template, request) })
}

// AuditBy returns a route whose audit text is the result of describe, which is called after the handler.
func (r Route) AuditBy(describe func(*http.Request) string) Route {
	r.describe = describe
	return r
}

// check returns an error if a route would break an invariant of the package.
func (r Route) check() error {
	switch {
	case r.Access < Public || r.Access > Call:
		return errors.New("it has no access")
	case r.Access.isChange() == (r.Method == http.MethodGet):
		return errors.New("its access does not fit its method")
	case r.Access.isChange() && r.Access != Call && r.describe == nil:
		return errors.New("it has no audit text")
	}
	return nil
}

// match reports whether an escaped path fits a pattern, and returns the escaped values of the wildcards.
func match(pattern, path string) (values map[string]string, fits bool) {
	if bare, slashIsOptional := strings.CutSuffix(pattern, "/?"); slashIsOptional {
		if values, fits = match(bare, path); fits {
			return values, true
		}
		pattern = bare + "/"
	}
	wanted, given := strings.Split(pattern, "/"), strings.Split(path, "/")
	if strings.HasSuffix(pattern, "...}") {
		given = strings.SplitN(path, "/", len(wanted))
	}
	if len(given) != len(wanted) {
		return nil, false
	}
	values = map[string]string{}
	for i, segment := range wanted {
		isWildcard, isLast := strings.HasPrefix(segment, "{"), i == len(wanted)-1
		switch {
		case isWildcard && (given[i] != "" || !isLast):
			values[strings.Trim(segment, "{.}")] = given[i]
		case segment != given[i]:
			return nil, false
		}
	}
	return values, true
}

// wildcardsKey finds the wildcards in a request's context. They are not its path values, which may hold
// those of the application's own router.
type wildcardsKey struct{}

// SentWildcard returns the value of a wildcard as it stands in a request's path, or "".
func SentWildcard(r *http.Request, name string) string {
	values, _ := r.Context().Value(wildcardsKey{}).(map[string]string)
	return values[name]
}

// Wildcard returns the unescaped value of a wildcard in a request's path, or "".
func Wildcard(r *http.Request, name string) string {
	sent := SentWildcard(r, name)
	if plain, err := url.PathUnescape(sent); err == nil {
		return plain
	}
	return sent
}
