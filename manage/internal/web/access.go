package web

import "net/http"

// An Access is what a client needs in order to use a route. The zero value is invalid, so that a
// route cannot be open because its author has forgotten to choose.
type Access uint8

// The accesses up to Data are those of reads. All but Public need the token if [Policy.RequireToken] is set.
const (
	// Public never needs the token, because probes, scrapers and a browser's first request have none.
	// If other reads would be refused, the request's context is marked as anonymous.
	Public Access = iota + 1
	// Read shows names, IDs and counts, but no values.
	Read
	// OptionalToken shows more to a client with the token. A wrong token gives 401, so that the client
	// does not take the shorter response for the whole.
	OptionalToken
	// OptionalData is Read without a token, and Data with one.
	OptionalData
	// Data shows stored values, and always needs the token. A node that has none answers 403.
	Data

	// Change needs the full token, as do the accesses below. On a node without a token the route does
	// not exist, which is what the tools of other cluster libraries expect of a read-only node.
	Change
	// Setting is Change, but a node without a token answers 403.
	Setting
	// Repair is Setting, and also needs [Policy.AllowRepairs].
	Repair
	// Call is Setting, and also needs [Policy.AllowCalls]. A call may be a read, so it is not audited.
	Call
)

func (a Access) isChange() bool { return a >= Change }

// An Audience is what the client of a request has proved. The zero value has proved nothing.
type Audience struct {
	HasToken bool // it has sent a valid token
	ReadOnly bool // that token is the one that can only read

	nodeIsOpen bool // the node has no token, so the client could not have sent one
}

// MayChange reports whether the client has sent the full token.
func (a Audience) MayChange() bool { return a.HasToken && !a.ReadOnly }

type audienceKey struct{}

// AudienceOf returns the audience of a request that the [Router] has passed on.
func AudienceOf(r *http.Request) Audience {
	a, _ := r.Context().Value(audienceKey{}).(Audience)
	return a
}
