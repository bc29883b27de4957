package clusterapi

import (
	"net/http"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/manage/internal/display"
)

// seedNodesJSON lists the members through which a new node can join.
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

// SeedNodes returns the members through which a new node can join.
func (a *API) SeedNodes(*http.Request) (any, error) { return seedNodesOf(a.Node, a.Node.View()), nil }

// seedNodesOf lists reachable members that are Up, WeaklyUp or Joining. This node comes first,
// because it has just shown that it answers.
func seedNodesOf(n display.Namer, v *member.View) seedNodesJSON {
	uri := display.URIOf(n)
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
