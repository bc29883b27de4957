package manage

import (
	"cmp"
	"embed"
	"net/http"
	"path"
	"strings"

	"github.com/troupe-go/troupe"
)

//go:embed ui/*.html ui/*.css ui/*.js ui/*.svg
var assets embed.FS

// assetTypes does not depend on the host's MIME table: browsers refuse a module of the wrong type.
var assetTypes = map[string]string{".html": "text/html", ".css": "text/css", ".js": "text/javascript", ".svg": "image/svg+xml"}

// routeDashboard finds the dashboard's files and the routes that it shares with the CLI.
func routeDashboard(node *troupe.Node, g guard, route string) target {
	switch {
	case route == "/cluster/overview":
		return target{read: func(w http.ResponseWriter, r *http.Request) { gathererOf(node).serve(w, r, g.audienceOf(r)) }}
	case route == "/cluster/activity":
		return reading(func(r *http.Request) (any, error) {
			return g.audienceOf(r).activity(gathererOf(node).activity.gather(r.Context())), nil
		})
	case route == "/journal":
		return reading(journalRoute{node}.serve).behind(g.admitsToData)
	case route == "/entities":
		return reading(entitiesRoute{node}.serve).behind(g.admitsToData)
	case route == "/workflows", strings.HasPrefix(route, "/workflows/"):
		return routeWorkflows(node, g, strings.TrimPrefix(strings.TrimPrefix(route, "/workflows"), "/"))
	case route == "/tasks":
		x := workRoutes{node}
		return reading(x.listTasks).behind(ifSent(g.admitsToData)).on(http.MethodDelete, x.cancelTask)
	case route == "/schedules":
		return reading(workRoutes{node}.listSchedules)
	case route == "/attempts":
		return target{}.on(http.MethodDelete, workRoutes{node}.endAttempts)
	case route == "/findings/accepted":
		return target{}.on(http.MethodPut, acceptFinding(node))
	case route == "/failures":
		return reading(gathererOf(node).failures.serve)
	case route == "/actions":
		return reading(gathererOf(node).actions.serve).behind(g.admitsToData)
	case route == "", route == "/", route == "/ui":
		return target{read: func(w http.ResponseWriter, r *http.Request) {
			to := "ui/" // relative, because a proxy may have stripped a prefix
			if route == "" {
				requested, _, _ := strings.Cut(cmp.Or(r.RequestURI, r.URL.EscapedPath()), "?")
				to = "./" + path.Base(requested) + "/ui/"
			}
			w.Header().Set("Location", to)
			w.WriteHeader(http.StatusFound)
		}}
	case strings.HasPrefix(route, "/ui/"):
		return routeAsset(cmp.Or(strings.TrimPrefix(route, "/ui/"), "index.html"))
	}
	return target{}
}

func routeAsset(name string) target {
	data, err := assets.ReadFile("ui/" + name)
	if err != nil {
		return target{}
	}
	return target{read: func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", assetTypes[path.Ext(name)]+"; charset=utf-8")
		w.Header().Set("Content-Security-Policy", "default-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'")
		w.Header().Set("X-Content-Type-Options", "nosniff")
		w.Header().Set("Cache-Control", "no-cache")
		_, _ = w.Write(data) // fails only if the client has gone
	}}
}
