package gateway

import (
	"crypto/sha256"
	_ "embed"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"
)

const modulePath = "/troupe.mjs"

//go:embed troupe.mjs
var module string

var moduleTag = sync.OnceValue(func() string { return fmt.Sprintf(`"%x"`, sha256.Sum256([]byte(module))) })

// servesModule reports whether the API has a socket, and no route of its own at the module's path.
func (a *API) servesModule() bool {
	taken := slices.ContainsFunc(a.paths, func(p *path) bool { return p.text == modulePath })
	return !taken && slices.ContainsFunc(a.allRoutes(), func(r *route) bool { return r.socket != nil })
}

// serveModule serves the JavaScript client. It is the same for all services, so any page may import it.
func (x *exchange) serveModule() error {
	if x.r.Method != http.MethodGet && x.r.Method != http.MethodHead {
		return x.wrongVerb(http.MethodGet)
	}
	_ = http.NewResponseController(x.w).SetWriteDeadline(time.Now().Add(x.api.Timeout)) // not every writer has one
	h := x.w.Header()
	h.Set("Content-Type", "text/javascript; charset=utf-8")
	h.Set("Access-Control-Allow-Origin", "*")
	h.Set("Cache-Control", "no-cache")
	h.Set("ETag", moduleTag())
	http.ServeContent(x.w, x.r, "", time.Time{}, strings.NewReader(module))
	return nil
}
