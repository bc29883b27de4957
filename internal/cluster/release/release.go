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
const Current = "0.14.0"

// FullStopAdvice tells an operator how to change between two releases that cannot share a cluster.
const FullStopAdvice = "stop all nodes, then start the new release; a rollback also needs a full stop"

// A node sends this setting with its first request to a member. It is how a member recognizes an
// older node before that node has named its release. Raise the value together with [FirstOfProtocol].
const (
	ProtocolSetting = "Protocol"
	Protocol        = "3"
)

// A Number is a release without its patch level, which never changes a format.
type Number struct{ major, minor int }

var (
	// FirstOfProtocol is the oldest release that can share a cluster with this one. Older nodes
	// remove members and take over their work by other rules, so a mixed cluster could split.
	FirstOfProtocol = Number{0, 14}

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

// precedes reports whether next is the release after n. Nobody knows in advance which release is
// the last of a major version, so any may precede the next one; that release can be stricter.
func (n Number) precedes(next Number) bool {
	return next == Number{n.major, n.minor + 1} || next == Number{n.major + 1, 0}
}

// Label names a member's release in tables, metrics and errors.
func Label(text string) string { return cmp.Or(text, "<=0.4.0") }

// CheckProtocol returns an error with advice if only one of a node and a member is older than [FirstOfProtocol].
// The node may then neither join nor call that member.
func CheckProtocol(node, member string) error {
	isOld := func(text string) bool { return parse(text).compare(FirstOfProtocol) < 0 }
	if isOld(node) == isOld(member) {
		return nil
	}
	return fmt.Errorf("a node of Troupe %.40s cannot share a cluster with a member of %.40s: %s", Label(node), Label(member), FullStopAdvice)
}

// CheckJoin returns an error with advice unless a node of one release may join a member of another.
// They must pass [CheckProtocol], and be the same or consecutive, apart from patch levels.
func CheckJoin(joiner, member string) error {
	if err := CheckProtocol(joiner, member); err != nil {
		return err
	}
	j, m := parse(joiner), parse(member)
	if j == m || j.precedes(m) || m.precedes(j) {
		return nil
	}
	advice := "upgrade the cluster through each release in between"
	if j.compare(m) < 0 {
		advice = "upgrade this node, or roll the cluster back through each release in between"
	}
	return fmt.Errorf("a node of Troupe %.40s cannot join a member of %.40s, because only consecutive releases share a cluster: %s, or stop all nodes first",
		Label(joiner), Label(member), advice)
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

// Compare orders releases from the oldest to the newest. Compared as text, 0.10.0 would precede 0.9.0.
func Compare(a, b string) int { return cmp.Or(parse(a).compare(parse(b)), cmp.Compare(a, b)) }
