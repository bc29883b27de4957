package manage

import (
	"cmp"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/troupe-go/troupe/internal/basics/observe"
)

// An access decides which requests need the token before they are routed.
type access struct {
	guard        guard
	requireToken bool
	hosts        []string // normalized names, accepted on the loopback interface
}

func newAccess(g guard, o Options) access {
	a := access{guard: g, requireToken: o.RequireToken}
	machine, _ := os.Hostname() // some systems resolve it to a loopback address
	for _, name := range append([]string{"localhost", machine}, o.Hosts...) {
		a.hosts = append(a.hosts, normalizeHost(name))
	}
	return a
}

func normalizeHost(name string) string { return strings.ToLower(strings.TrimSuffix(name, ".")) }

// admit returns the request to serve, or answers it and returns nil. A public route is served
// without the token, but marked so that it omits entity IDs and error texts.
func (a access) admit(w http.ResponseWriter, r *http.Request, path string) *http.Request {
	switch {
	case !a.requireToken && !a.rebound(r), a.guard.valid(r):
		return r
	case public(path):
		return r.WithContext(observe.WithAnonymous(r.Context()))
	case a.requireToken:
		a.guard.challenge(w, r)
	default:
		const text = "This host name is not accepted on the loopback interface: use localhost or an IP address, send the token, or add the name to manage.Options.Hosts"
		a.guard.complain(r, text)
		writeMessage(w, http.StatusMisdirectedRequest, text)
	}
	return nil
}

// public reports whether a path is a health check, the metrics, or a static file of the dashboard.
func public(path string) bool {
	return slices.Contains([]string{"/ready", "/alive", "/startup", "/metrics", "", "/", "/ui"}, path) || strings.HasPrefix(path, "/ui/")
}

// rebound reports whether a request may come from a web page whose DNS name has been pointed at the
// loopback interface. Such a request names a foreign host and this server's own port. One from a
// reverse proxy names the proxy's port. X-Forwarded-For proves nothing, since a page can set it.
func (a access) rebound(r *http.Request) bool {
	local, ok := r.Context().Value(http.LocalAddrContextKey).(*net.TCPAddr)
	if !ok || !local.IP.IsLoopback() || r.TLS != nil {
		return false
	}
	target := url.URL{Host: r.Host}
	name := normalizeHost(target.Hostname())
	if _, err := netip.ParseAddr(name); err == nil || name == "" || strings.HasSuffix(name, ".localhost") || slices.Contains(a.hosts, name) {
		return false
	}
	port, _ := strconv.Atoi(cmp.Or(target.Port(), "80"))
	return port == local.Port
}
