// Package release knows which release of Troupe this is, and whether all members of a cluster have
// reached a release. Use a stored form or a message that an older release cannot handle only while
// the [Gate] is open. A rollback can still follow, so the previous release must read that form
// correctly or refuse it.
package release

import (
	"cmp"
	"fmt"

	"github.com/troupe-go/troupe/transport"
)

// Current is the release of this source tree.
const Current = "0.5.0"

// A Number is a release without its patch level, which never changes a format.
type Number struct{ major, minor int }

var (
	// V05 is release 0.5.0, the first that members publish.
	V05 = Number{0, 5}

	// unpublished is the newest release that a member without a published one can have.
	unpublished = Number{0, 4}
)

// parse returns the number of a member's release. What it cannot read counts as unpublished.
func parse(text string) Number {
	var n Number
	if _, err := fmt.Sscanf(text, "%d.%d", &n.major, &n.minor); err != nil {
		return unpublished
	}
	return n
}

func (n Number) compare(o Number) int {
	return cmp.Or(cmp.Compare(n.major, o.major), cmp.Compare(n.minor, o.minor))
}

// An Override, as a node's transport, makes the node publish another release. It is for package
// releasetest.
type Override struct {
	transport.Transport
	Release string
}

// Resolve returns the release that a node with this configured transport publishes, and the
// transport to use.
func Resolve(t transport.Transport) (string, transport.Transport) {
	if o, ok := t.(Override); ok {
		return o.Release, o.Transport
	}
	return Current, t
}
