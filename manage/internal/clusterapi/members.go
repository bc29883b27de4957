package clusterapi

import (
	"net/http"
	"slices"
	"strconv"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/sorting"
	"github.com/troupe-go/troupe/manage/internal/display"
)

// memberJSON is one member, in the form that the tools of other cluster libraries read.
type memberJSON struct {
	Node    string   `json:"node"`    // its address as a URI
	NodeUID string   `json:"nodeUid"` // its incarnation: a string, because JSON numbers lose 64-bit integers
	Status  string   `json:"status"`  // such as "Up" or "WeaklyUp"
	Roles   []string `json:"roles"`   // sorted; "dc-NAME" is the role of its data center
	// Release is that of Troupe, such as "0.13.0".
	Release string `json:"release,omitempty"`
}

// unreachableJSON is a member that a node cannot reach.
type unreachableJSON struct {
	Node       string   `json:"node"`
	ObservedBy []string `json:"observedBy"` // sorted by address
}

// membersJSON is a cluster as one node sees it.
type membersJSON struct {
	SelfNode    string            `json:"selfNode"`
	Members     []memberJSON      `json:"members"`     // by host, port and incarnation; empty before joining
	Unreachable []unreachableJSON `json:"unreachable"` // in the same order
	Leader      string            `json:"leader,omitempty"`
	// Oldest is the oldest Up member of this node's data center, the home of
	// singletons; OldestPerRole is the same among the members with a role.
	Oldest        string            `json:"oldest,omitempty"`
	OldestPerRole map[string]string `json:"oldestPerRole"`
}

// Members returns all members, as this node sees them.
func (a *API) Members(*http.Request) (any, error) { return membersOf(a.Node, a.Node.View()), nil }

// Member returns the member in the path.
func (a *API) Member(r *http.Request) (any, error) {
	m, err := a.find(r)
	return memberOf(m, display.URIOf(a.Node)), err
}

// membersOf returns the response to GET /cluster/members.
func membersOf(n display.Namer, v *member.View) membersJSON {
	uri := display.URIOf(n)
	doc := membersJSON{
		SelfNode:      uri(v.Self.Address),
		Members:       make([]memberJSON, 0, len(v.Members)),
		Unreachable:   make([]unreachableJSON, 0, len(v.Unreachable)),
		OldestPerRole: oldestPerRole(v, uri),
	}
	for _, m := range v.Members {
		doc.Members = append(doc.Members, memberOf(m, uri))
	}
	for _, id := range v.Unreachable {
		doc.Unreachable = append(doc.Unreachable, unreachableJSON{Node: uri(id.Address), ObservedBy: observers(v, id, uri)})
	}
	if !v.Leader.IsZero() {
		doc.Leader = uri(v.Leader.Address)
	}
	if m, ok := v.Oldest("", member.Up); ok {
		doc.Oldest = uri(m.Address)
	}
	return doc
}

func memberOf(m member.Member, uri func(member.Address) string) memberJSON {
	return memberJSON{
		Node:    uri(m.Address),
		NodeUID: strconv.FormatInt(m.UID, 10),
		Status:  m.Status.String(),
		Roles:   rolesOf(m),
		Release: m.Release,
	}
}

// rolesOf returns a member's roles in order. They include "dc-NAME", because tools expect the data
// center as a role.
func rolesOf(m member.Member) []string {
	roles := append(slices.Clone(m.Roles), "dc-"+m.DataCenter)
	sorting.Ascending(roles)
	return slices.Compact(roles)
}

// observers returns, in order, the members that cannot reach a subject.
func observers(v *member.View, subject member.ID, uri func(member.Address) string) []string {
	var ids []member.ID
	for _, o := range v.Observations {
		if o.Subject == subject {
			ids = append(ids, o.Observer)
		}
	}
	sorting.Func(ids, member.ID.Compare)
	by := make([]string, 0, len(ids))
	for _, id := range slices.Compact(ids) {
		by = append(by, uri(id.Address))
	}
	return by
}

// oldestPerRole returns the oldest Up member with each role, within the viewer's data center.
func oldestPerRole(v *member.View, uri func(member.Address) string) map[string]string {
	up := slices.DeleteFunc(slices.Clone(v.Members), func(m member.Member) bool {
		return m.Status != member.Up || m.DataCenter != v.DataCenter
	})
	sorting.Func(up, member.Member.CompareAge)
	oldest := make(map[string]string)
	for _, m := range slices.Backward(up) { // the oldest is written last
		for _, role := range rolesOf(m) {
			oldest[role] = uri(m.Address)
		}
	}
	return oldest
}

// find returns the member at an address as [parseNode] reads it.
func find(n display.Namer, v *member.View, written string) (member.Member, bool) {
	a, ok := parseNode(n, written)
	if !ok {
		return member.Member{}, false
	}
	return v.At(a)
}
