package release

import (
	"sync/atomic"

	"github.com/troupe-go/troupe/internal/basics/member"
)

// A Host is a node or a sandbox.
type Host interface {
	Component(key any, create func() any) any
}

// A Gate reports whether all members of a node's cluster have a release.
type Gate struct {
	view   func() *member.View // nil in a sandbox
	cached atomic.Pointer[verdict]
}

// A verdict is the oldest release in a view.
type verdict struct {
	view   *member.View
	oldest Number
}

type gateKey struct{}

// Install gives a node its gate. The node calls it before any other package can reach the node.
func Install(node Host, view func() *member.View) {
	node.Component(gateKey{}, func() any { return &Gate{view: view} })
}

// GateOf returns the host's gate. That of a sandbox is always open. GateOf calls Component, which
// takes a lock: keep the result, and do not call it while creating another component.
func GateOf(h Host) *Gate {
	return h.Component(gateKey{}, func() any { return new(Gate) }).(*Gate)
}

// AllHave reports whether this node is a member, and every member in any status and data center has
// the release or a later one. It becomes false again when an older node joins. It takes no lock,
// and allocates only once for each view.
func (g *Gate) AllHave(n Number) bool {
	if g.view == nil {
		return true
	}
	view := g.view()
	v := g.cached.Load()
	if v == nil || v.view != view {
		v = &verdict{view, oldest(view)}
		g.cached.Store(v)
	}
	return v.oldest.compare(n) >= 0
}

// oldest returns the oldest release among the members, or zero if this node is not one of them.
func oldest(view *member.View) Number {
	self, joined := view.SelfMember()
	if !joined {
		return Number{}
	}
	least := parse(self.Release)
	for _, m := range view.Members {
		if m.Release == self.Release {
			continue
		}
		if n := parse(m.Release); n.compare(least) < 0 {
			least = n
		}
	}
	return least
}
