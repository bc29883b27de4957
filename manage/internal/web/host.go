package web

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
)

func normalizeHost(name string) string { return strings.ToLower(strings.TrimSuffix(name, ".")) }

// hostNames are the normalized names under which a client without the token may reach the loopback interface.
type hostNames []string

func newHostNames(configured []string) (names hostNames) {
	machine, _ := os.Hostname() // Some systems resolve it to a loopback address.
	for _, name := range append([]string{"localhost", machine}, configured...) {
		names = append(names, normalizeHost(name))
	}
	return names
}

// mayBeRebound reports whether a request may come from a web page whose DNS name has been pointed at the
// loopback interface. Such a request names a foreign host and this server's own port. One from a
// reverse proxy names the proxy's port. X-Forwarded-For proves nothing, since a page can set it.
func (names hostNames) mayBeRebound(r *http.Request) bool {
	local, ok := r.Context().Value(http.LocalAddrContextKey).(*net.TCPAddr)
	if !ok || !local.IP.IsLoopback() || r.TLS != nil {
		return false
	}
	target := url.URL{Host: r.Host}
	name := normalizeHost(target.Hostname())
	if _, err := netip.ParseAddr(name); err == nil || name == "" || strings.HasSuffix(name, ".localhost") || slices.Contains(names, name) {
		return false
	}
	port, _ := strconv.Atoi(cmp.Or(target.Port(), "80"))
	return port == local.Port
}
