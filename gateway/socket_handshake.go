package gateway

import (
	"cmp"
	"encoding/base64"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"unicode"
)

const (
	protocolHeader = "Sec-WebSocket-Protocol"
	sessionHeader  = "Troupe-Session"
	// sessionParameter replaces sessionHeader in a browser, whose scripts cannot set headers.
	sessionParameter = "troupe-session="
)

var sessionSyntax = regexp.MustCompile(`^[\w-]{1,64}$`)

// A clientSession is what a client says about itself in the opening request, as in
// "ID.resumed.parts". It is the zero value if the client names no session.
type clientSession struct {
	id      string
	resumed bool // the client has had an open connection before
	parts   bool // it wants large frames as several messages
}

// takeSession also removes the parameter from the request's query, which the application may have signed.
func takeSession(r *http.Request) (clientSession, error) {
	var inQuery string
	pairs := strings.Split(r.URL.RawQuery, "&")
	if i := slices.IndexFunc(pairs, func(pair string) bool { return strings.HasPrefix(pair, sessionParameter) }); i >= 0 {
		inQuery = pairs[i][len(sessionParameter):]
		r.URL.RawQuery = strings.Join(slices.Delete(pairs, i, i+1), "&")
	}
	text := cmp.Or(inQuery, r.Header.Get(sessionHeader))
	words := strings.Split(text, ".")
	id, flags := words[0], words[1:]
	if text != "" && !sessionSyntax.MatchString(id) {
		return clientSession{}, invalid("the ID of a session must have 1 to 64 letters, digits, _ and -")
	}
	return clientSession{id, slices.Contains(flags, "resumed"), slices.Contains(flags, "parts")}, nil
}

// decodeToken restores a token that the client has encoded because it is no valid subprotocol. The
// authorization function then finds every token in the same form, as "bearer, TOKEN".
func decodeToken(h http.Header) error {
	encoded, found := strings.CutPrefix(h.Get(protocolHeader), "bearer.base64url,")
	if !found {
		return nil
	}
	token, err := base64.RawURLEncoding.DecodeString(strings.TrimSpace(encoded))
	if err != nil || strings.ContainsFunc(string(token), unicode.IsControl) {
		return invalid("the token has a control character, or is not encoded as base64url without padding")
	}
	h.Set(protocolHeader, "bearer, "+string(token))
	return nil
}
