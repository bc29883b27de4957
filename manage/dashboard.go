package manage

import (
	"cmp"
	"embed"
	"net/http"
	"path"
	"strings"

	"github.com/troupe-go/troupe/manage/internal/web"
)

//go:embed ui/*.html ui/*.css ui/*.js ui/*.svg
var assets embed.FS

// assetTypes does not depend on the host's MIME table, because browsers refuse a module of the wrong type.
var assetTypes = map[string]string{".html": "text/html", ".css": "text/css", ".js": "text/javascript", ".svg": "image/svg+xml"}

// readAsset returns the dashboard's file that a path names.
func readAsset(r *http.Request) (name string, data []byte, exists bool) {
	name = cmp.Or(web.SentWildcard(r, "file"), "index.html")
	data, err := assets.ReadFile("ui/" + name)
	return name, data, err == nil
}

func isAsset(r *http.Request) bool {
	_, _, exists := readAsset(r)
	return exists
}

// serveAsset answers with a file of the dashboard. The page holds the token, so it may neither load
// anything from elsewhere nor be framed.
func serveAsset(w http.ResponseWriter, r *http.Request) {
	name, data, _ := readAsset(r)
	w.Header().Set("Content-Type", assetTypes[path.Ext(name)]+"; charset=utf-8")
	w.Header().Set("Content-Security-Policy", "default-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'")
	w.Header().Set("X-Content-Type-Options", "nosniff")
	w.Header().Set("Cache-Control", "no-cache")
	_, _ = w.Write(data) // It fails only if the client has gone.
}

// toDashboard redirects to the dashboard. The location is relative, because a proxy may have stripped a prefix.
func toDashboard(w http.ResponseWriter, _ *http.Request) {
	w.Header().Set("Location", "ui/")
	w.WriteHeader(http.StatusFound)
}

// fromBasePath is toDashboard for the base path without a slash at its end. A browser resolves the
// location against the parent of that path, so the location repeats its last segment.
func fromBasePath(w http.ResponseWriter, r *http.Request) {
	requested, _, _ := strings.Cut(cmp.Or(r.RequestURI, r.URL.EscapedPath()), "?")
	w.Header().Set("Location", "./"+path.Base(requested)+"/ui/")
	w.WriteHeader(http.StatusFound)
}
