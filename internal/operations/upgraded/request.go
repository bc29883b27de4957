package upgraded

import (
	"net/http"
	"slices"
	"strings"
)

// A script in a browser can set neither SessionHeader on a WebSocket nor ProtocolHeader on a plain
// request. The JavaScript client sends sessionParameter and probeHeader in their place.
const (
	SessionHeader    = "Troupe-Session"
	ProtocolHeader   = "Sec-WebSocket-Protocol"
	sessionParameter = "troupe-session="
	probeHeader      = "Troupe-Protocol"
)

// MoveSession moves a client's session from the query, which the application may have signed, to SessionHeader.
func MoveSession(r *http.Request) {
	pairs := strings.Split(r.URL.RawQuery, "&")
	i := slices.IndexFunc(pairs, func(pair string) bool { return strings.HasPrefix(pair, sessionParameter) })
	if i < 0 {
		return
	}
	r.Header.Set(SessionHeader, pairs[i][len(sessionParameter):])
	r.URL.RawQuery = strings.Join(slices.Delete(pairs, i, i+1), "&")
	r.RequestURI, _, _ = strings.Cut(r.RequestURI, "?")
	if r.URL.RawQuery != "" {
		r.RequestURI += "?" + r.URL.RawQuery
	}
}

// RestoreHeaders undoes both substitutions before the application's middleware runs. That then sees the URL as the
// page has given it, and finds the token in the request with which a client asks why its upgrade was refused.
func RestoreHeaders(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		protocols := r.Header.Get(probeHeader)
		substituted := protocols != "" || strings.Contains(r.URL.RawQuery, sessionParameter)
		if substituted && r.Method == http.MethodGet {
			r = r.Clone(r.Context())
			MoveSession(r)
			if protocols != "" {
				r.Header.Del(probeHeader)
				r.Header.Set(ProtocolHeader, protocols)
				w.Header().Set(probeHeader, "restored")
			}
		}
		next.ServeHTTP(w, r)
	})
}
