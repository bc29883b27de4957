package web

import (
	"crypto/sha256"
	"crypto/subtle"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"strings"
)

// minToken is the least number of characters of a token. Nothing limits the rate of guesses.
const minToken = 16

// tokenPattern is b64token of RFC 6750, section 2.1.
var tokenPattern = regexp.MustCompile(`^[A-Za-z0-9._~+/-]+=*$`)

// CheckToken returns an error if a text is too short for a token, or cannot be sent in a header.
// The error does not show the text.
func CheckToken(token string) error {
	switch {
	case len(token) < minToken:
		return fmt.Errorf("it has %d characters: use at least %d, such as the output of openssl rand -hex 32", len(token), minToken)
	case !tokenPattern.MatchString(token):
		return errors.New("use letters, digits and -._~+/ only, as RFC 6750 asks")
	}
	return nil
}

// bearerToken returns the token that a request offers. Other credentials, such as Basic ones, are
// meant for a proxy, and do not count.
func bearerToken(r *http.Request) (token string, ok bool) {
	scheme, token, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	return strings.TrimLeft(token, " "), strings.EqualFold(scheme, "Bearer")
}

// carries reports whether a request offers the wanted token. It compares hashes in constant time,
// so that the time of a response reveals neither the token's text nor its length. An invalid token
// matches nothing, which also covers one that is not set.
func carries(r *http.Request, wanted string) bool {
	token, bearer := bearerToken(r)
	got, want := sha256.Sum256([]byte(token)), sha256.Sum256([]byte(wanted))
	return bearer && subtle.ConstantTimeCompare(got[:], want[:]) == 1 && CheckToken(token) == nil
}

func offersToken(r *http.Request) bool {
	_, offers := bearerToken(r)
	return offers
}
