package app

import (
	"cmp"
	"crypto/rand"
	"errors"
	"net/http"
	"regexp"
	"strings"

	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/manage"
)

var managePathPattern = regexp.MustCompile(`^(/\.?[\w~-][\w.~-]*)+/?$`)

func checkManagePath(path string) error {
	if path != "" && !managePathPattern.MatchString(path) {
		return errors.New("use a path such as /_troupe, of letters, digits and . _ ~ -")
	}
	return nil
}

// mountManagement returns the application's handler with the management API under ManagePath.
func (p *process) mountManagement(application http.Handler, o manage.Options) (http.Handler, error) {
	if p.ManagePath == "" {
		return application, nil
	}
	base := strings.TrimSuffix(p.ManagePath, "/")
	o.BasePath = base
	management, err := manage.Handler(p.node.Node, forPublicPort(o))
	if err != nil {
		return nil, err
	}
	p.api.healthPaths = healthPaths(base)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasPrefix(r.URL.Path+"/", base+"/") {
			management.ServeHTTP(w, r)
		} else {
			application.ServeHTTP(w, r)
		}
	}), nil
}

// forPublicPort requires the token for all but the health checks.
func forPublicPort(o manage.Options) manage.Options {
	o.RequireToken, o.OpenReads, o.Metrics = true, false, refuseAnonymous(o.Metrics)
	o.Token = cmp.Or(o.Token, rand.Text()) // known to no client
	return o
}

// refuseAnonymous requires the token for a route that package manage serves without it.
func refuseAnonymous(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if observe.Anonymous(r.Context()) {
			w.Header().Set("WWW-Authenticate", "Bearer")
			http.Error(w, "send the management token as Authorization: Bearer TOKEN", http.StatusUnauthorized)
			return
		}
		h.ServeHTTP(w, r)
	})
}

// healthPaths returns the paths of the health checks of a management API that is served under base.
func healthPaths(base string) []string {
	return []string{base + "/ready", base + "/alive", base + "/startup"}
}
