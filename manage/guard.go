package manage

import (
	"crypto/sha256"
	"crypto/subtle"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"regexp"
	"strings"
	"time"

	"github.com/troupe-go/troupe/internal/basics/seldom"
)

const minToken = 16

// tokenPattern is b64token of RFC 6750, section 2.1.
var tokenPattern = regexp.MustCompile(`^[A-Za-z0-9._~+/-]+=*$`)

// CheckToken reports whether a text can be the token of [Options]; the error does not show it.
func CheckToken(token string) error {
	switch {
	case len(token) < minToken:
		return fmt.Errorf("it has %d characters: use at least %d, such as the output of openssl rand -hex 32", len(token), minToken)
	case !tokenPattern.MatchString(token):
		return errors.New("use letters, digits and -._~+/ only, as RFC 6750 asks")
	}
	return nil
}

// A guard lets those change the cluster who know the token. It
// compares hashes in constant time: neither the token's text nor its
// length shows in how long an answer takes.
type guard struct {
	set       bool
	token     func() string
	readToken string
	log       *slog.Logger
	now       func() time.Time

	refusals *seldom.Filter // in the log
}

// refusalEvery is how often refused changes are logged.
const refusalEvery = 10 * time.Second

func newGuard(o Options, log *slog.Logger, now func() time.Time) guard {
	token := o.CurrentToken
	if token == nil {
		token = func() string { return o.Token }
	}
	return guard{set: o.Token != "", token: token, readToken: o.ReadToken, log: log, now: now, refusals: seldom.New(refusalEvery)}
}

// open tells whether changes are possible at all.
func (g guard) open() bool { return g.set }

// admits lets a change pass, or answers 401 as RFC 6750, section 3 asks: without
// an error code to who has shown no token, and with invalid_token to who has
// shown a wrong one.
func (g guard) admits(w http.ResponseWriter, r *http.Request) bool {
	if !g.valid(r) {
		g.challenge(w, r)
		return false
	}
	if !isRead(r) && g.onlyReads(r) {
		const text = "This token can only read"
		g.complain(r, text)
		writeMessage(w, http.StatusForbidden, text)
		return false
	}
	g.log.Info("management request", slog.String("method", r.Method), slog.String("path", r.URL.Path), slog.String("from", r.RemoteAddr))
	return true
}

func bearerToken(r *http.Request) (token string, ok bool) {
	scheme, token, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	return strings.TrimLeft(token, " "), strings.EqualFold(scheme, "Bearer")
}

// hasToken reports whether a request offers a token. Other credentials, such as Basic ones, are meant for a proxy.
func hasToken(r *http.Request) bool {
	_, bearer := bearerToken(r)
	return bearer
}

// ifSent lets requests without a token pass. Behind it, [hasToken] means that the token is valid.
func ifSent(admits func(http.ResponseWriter, *http.Request) bool) func(http.ResponseWriter, *http.Request) bool {
	return func(w http.ResponseWriter, r *http.Request) bool { return !hasToken(r) || admits(w, r) }
}

func isRead(r *http.Request) bool { return r.Method == http.MethodGet || r.Method == http.MethodHead }

// valid reports whether a request carries one of the tokens.
func (g guard) valid(r *http.Request) bool {
	return g.set && hasToken(r) && (carries(r, g.token()) || g.onlyReads(r))
}

func (g guard) onlyReads(r *http.Request) bool { return carries(r, g.readToken) }

func carries(r *http.Request, wanted string) bool {
	token, bearer := bearerToken(r)
	got, want := sha256.Sum256([]byte(token)), sha256.Sum256([]byte(wanted))
	return bearer && subtle.ConstantTimeCompare(got[:], want[:]) == 1 && CheckToken(token) == nil
}

// challenge answers 401. A read without a token is not logged: it is how clients learn that they need one.
func (g guard) challenge(w http.ResponseWriter, r *http.Request) {
	challenge, text := `Bearer realm="troupe"`, "changes need the header Authorization: Bearer TOKEN"
	switch _, bearer := bearerToken(r); {
	case bearer:
		challenge, text = challenge+`, error="invalid_token"`, "the token is not that of this node"
		g.complain(r, text)
	case isRead(r):
		text = "this route needs the header Authorization: Bearer TOKEN"
	default:
		g.complain(r, text)
	}
	w.Header().Set("WWW-Authenticate", challenge)
	writeText(w, http.StatusUnauthorized, text+"\n")
}

// complain logs the first refusal at once and then one line in each interval,
// so that somebody who guesses fills no disk.
func (g guard) complain(r *http.Request, why string) {
	if more, due := g.refusals.Due(g.now(), struct{}{}); due {
		g.log.Warn("management request refused", slog.String("method", r.Method), slog.String("path", r.URL.Path),
			slog.String("from", r.RemoteAddr), slog.String("reason", why), slog.Int("more", more))
	}
}
