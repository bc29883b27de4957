package relay

import (
	"crypto/rand"
	"strings"

	"github.com/troupe-go/troupe/internal/basics/member"
)

// domain never resolves (RFC 6761). A release without the relay therefore neither reaches such a member, nor
// gets the refused connection that it would take as proof of a crash.
const domain = ".relay.invalid"

// Advice is for a node that cannot connect to the members.
const Advice = "if the platform has no network between its instances, stop all nodes and start them with -links store (transport.Relay)"

// NewAddress returns an address that no other node has had or will have.
func NewAddress() member.Address {
	return member.Address{Host: strings.ToLower(rand.Text()[:10]) + domain, Port: 1}
}

// IsAddress reports whether an address comes from [NewAddress].
func IsAddress(a member.Address) bool { return strings.HasSuffix(a.Host, domain) }
