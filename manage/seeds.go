package manage

import (
	"github.com/troupe-go/troupe/internal/basics/member"
)

// seedNodesJSON reports a node that looks for its cluster through whom it can join.
type seedNodesJSON struct {
	SelfNode  string         `json:"selfNode"`
	SeedNodes []seedNodeJSON `json:"seedNodes"` // at most five; empty before this node has joined
}

// seedNodeJSON is one member. Its UID is a number here, unlike in [memberJSON]: that is
// what tools read.
type seedNodeJSON struct {
	Node    string   `json:"node"`
	NodeUID int64    `json:"nodeUid"`
	Status  string   `json:"status"`
	Roles   []string `json:"roles"`
}

const maxSeedNodes = 5

// seedNodesOf lists reachable members that are Up, WeaklyUp or Joining, this
// node first: it has just shown that it answers.
func seedNodesOf(n namer, v *member.View) seedNodesJSON {
	uri := uriOf(n)
	doc := seedNodesJSON{SelfNode: uri(v.Self.Address), SeedNodes: []seedNodeJSON{}}
	add := func(m member.Member) {
		switch m.Status {
		case member.Up, member.WeaklyUp, member.Joining:
			if len(doc.SeedNodes) < maxSeedNodes && v.Reachable(m.ID) {
				doc.SeedNodes = append(doc.SeedNodes, seedNodeJSON{Node: uri(m.Address), NodeUID: m.UID, Status: m.Status.String(), Roles: rolesOf(m)})
			}
		default:
		}
	}
	if self, ok := v.SelfMember(); ok {
		add(self)
	}
	for _, m := range v.Members {
		if m.ID != v.Self {
			add(m)
		}
	}
	return doc
}
