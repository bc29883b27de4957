package gateway

import (
	"encoding/base64"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"unicode"

	"github.com/troupe-go/troupe/internal/operations/upgraded"
)

const protocolHeader = upgraded.ProtocolHeader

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
	upgraded.MoveSession(r)
	text := r.Header.Get(upgraded.SessionHeader)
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
