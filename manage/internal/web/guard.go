package web

import (
	"context"
	"log/slog"
	"net/http"
	"time"

	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/internal/basics/seldom"
)

// A Policy says who may do what. Package manage documents its fields, and has validated them.
type Policy struct {
	Token        string
	CurrentToken func() string
	ReadToken    string
	RequireToken bool
	AllowCalls   bool
	AllowRepairs bool
	Hosts        []string
}

// A Guard applies a [Policy] to requests, and answers those that it refuses.
type Guard struct {
	policy Policy
	hosts  hostNames

	log      *slog.Logger
	now      func() time.Time
	refusals *seldom.Filter
}

// refusalEvery is how often a refusal is logged, so that a client that guesses tokens fills no disk.
const refusalEvery = 10 * time.Second

// NewGuard returns the guard of a policy. It logs refusals and the requests that use the token, but never a token.
func NewGuard(p Policy, log *slog.Logger, now func() time.Time) *Guard {
	if p.CurrentToken == nil {
		p.CurrentToken = func() string { return p.Token }
	}
	return &Guard{policy: p, hosts: newHostNames(p.Hosts), log: log, now: now, refusals: seldom.New(refusalEvery)}
}

// hasToken reports whether the node has a token. Without one, it takes no changes and shows no stored data.
func (g *Guard) hasToken() bool { return g.policy.Token != "" }

// identify checks the token of a request.
func (g *Guard) identify(r *http.Request) Audience {
	if !g.hasToken() || !offersToken(r) {
		return Audience{nodeIsOpen: !g.hasToken()}
	}
	readOnly := carries(r, g.policy.ReadToken)
	return Audience{HasToken: carries(r, g.policy.CurrentToken()) || readOnly, ReadOnly: readOnly}
}

// enter applies the rules that hold for all paths. It returns the request with its audience, or
// answers it and returns nil.
func (g *Guard) enter(w http.ResponseWriter, r *http.Request, isPublic bool) *http.Request {
	audience := g.identify(r)
	ctx := context.WithValue(r.Context(), audienceKey{}, audience)
	switch {
	case audience.HasToken, !g.policy.RequireToken && !g.hosts.mayBeRebound(r):
		return r.WithContext(ctx)
	case isPublic:
		return r.WithContext(observe.WithAnonymous(ctx))
	case g.policy.RequireToken:
		g.challenge(w, r)
	default:
		g.refuse(w, r, http.StatusMisdirectedRequest, "This host name is not accepted on the loopback interface: "+
			"use localhost or an IP address, send the token, or add the name to manage.Options.Hosts")
	}
	return nil
}

// admits reports whether a request has the access of its route, and answers it if not.
func (g *Guard) admits(w http.ResponseWriter, r *http.Request, access Access) bool {
	isOptional := access == OptionalToken || access == OptionalData
	switch audience := AudienceOf(r); {
	case access == Public, access == Read, isOptional && !offersToken(r):
		return true
	case (access == Data || access == OptionalData) && !g.hasToken():
		WriteMessage(w, http.StatusForbidden, "Stored data needs a token, and this node has none")
	case !audience.HasToken:
		g.challenge(w, r)
	case access.isChange() && !audience.MayChange():
		g.refuse(w, r, http.StatusForbidden, "This token can only read")
	default:
		g.log.Info("management request", slog.String("method", r.Method), slog.String("path", r.URL.Path), slog.String("from", r.RemoteAddr))
		return g.isEnabled(w, access)
	}
	return false
}

// isEnabled reports whether the policy allows a kind of change, and answers 403 if not.
func (g *Guard) isEnabled(w http.ResponseWriter, access Access) bool {
	switch {
	case access == Repair && !g.policy.AllowRepairs:
		WriteMessage(w, http.StatusForbidden, "repairs are disabled on this node: start it with -manage-allow-repairs or "+
			"TROUPE_MANAGE_ALLOW_REPAIRS=true (without package app, set manage.Options.AllowRepairs)")
	case access == Call && !g.policy.AllowCalls:
		RefuseCall(w, http.StatusForbidden, "calls are disabled on this node: start it with -manage-allow-calls or "+
			"TROUPE_MANAGE_ALLOW_CALLS=true (without package app, set manage.Options.AllowCalls)")
	default:
		return true
	}
	return false
}

// Describe tells the dashboard whether to ask for the token, and whether it has the right one.
func (g *Guard) Describe(w http.ResponseWriter, r *http.Request) {
	audience := AudienceOf(r)
	if offersToken(r) && !audience.HasToken {
		g.challenge(w, r)
		return
	}
	WriteJSON(w, http.StatusOK, map[string]bool{"hasToken": g.hasToken(), "allowRepairs": g.policy.AllowRepairs, "readOnly": audience.ReadOnly})
}

// challenge answers 401 as RFC 6750, section 3 asks, with an error code only for a wrong token. It does
// not log a read without a token, because that is how clients learn that they need one.
func (g *Guard) challenge(w http.ResponseWriter, r *http.Request) {
	challenge, text := `Bearer realm="troupe"`, "changes need the header Authorization: Bearer TOKEN"
	switch {
	case offersToken(r):
		challenge, text = challenge+`, error="invalid_token"`, "the token is not that of this node"
		g.logRefusal(r, text)
	case isRead(r):
		text = "this route needs the header Authorization: Bearer TOKEN"
	default:
		g.logRefusal(r, text)
	}
	w.Header().Set("WWW-Authenticate", challenge)
	WriteText(w, http.StatusUnauthorized, text+"\n")
}

func (g *Guard) refuse(w http.ResponseWriter, r *http.Request, status int, text string) {
	g.logRefusal(r, text)
	WriteMessage(w, status, text)
}

// logRefusal logs the first refusal at once, and then one in each interval, with the number of the others.
func (g *Guard) logRefusal(r *http.Request, why string) {
	if more, due := g.refusals.Due(g.now(), struct{}{}); due {
		g.log.Warn("management request refused", slog.String("method", r.Method), slog.String("path", r.URL.Path),
			slog.String("from", r.RemoteAddr), slog.String("reason", why), slog.Int("more", more))
	}
}
