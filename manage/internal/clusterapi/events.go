package clusterapi

import (
	"slices"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/manage/internal/display"
)

// domainEventJSON is one change of the membership as tools read it. Fields that an
// event does not have are absent.
type domainEventJSON struct {
	Member         *eventMemberJSON `json:"member,omitempty"`
	PreviousStatus string           `json:"previousStatus,omitempty"` // of a MemberRemoved
	Role           string           `json:"role,omitempty"`           // of a RoleLeaderChanged
	Address        string           `json:"address,omitempty"`        // of a new leader; absent if there is none
	Type           string           `json:"type"`
}

// eventMemberJSON is a member inside a [domainEventJSON].
type eventMemberJSON struct {
	UniqueAddress uniqueAddressJSON `json:"uniqueAddress"`
	Status        string            `json:"status"`
	Roles         []string          `json:"roles"`
	DataCenter    string            `json:"dataCenter"`
}

// uniqueAddressJSON is an incarnation. Its UID is a number here, unlike in [memberJSON].
type uniqueAddressJSON struct {
	Address string `json:"address"`
	LongUID int64  `json:"longUid"`
}

// The classes of events that contain others.
const (
	anyEvent           = "ClusterDomainEvent"
	memberEvent        = "MemberEvent"
	reachabilityEvent  = "ReachabilityEvent"
	clusterShutsDown   = "ClusterShuttingDown"
	memberRemovedEvent = "MemberRemoved"
)

// kinds maps each type of event to its class.
var kinds = map[string]string{
	"MemberJoined": memberEvent, "MemberWeaklyUp": memberEvent, "MemberUp": memberEvent, "MemberLeft": memberEvent,
	"MemberExited": memberEvent, "MemberDowned": memberEvent, memberRemovedEvent: memberEvent,
	"MemberPreparingForShutdown": memberEvent, "MemberReadyForShutdown": memberEvent,
	"UnreachableMember": reachabilityEvent, "ReachableMember": reachabilityEvent,
	"LeaderChanged": anyEvent, "RoleLeaderChanged": anyEvent, clusterShutsDown: anyEvent,
}

// A filter has the types and classes of events that a client has asked for. An empty one selects
// all.
type filter []string

// passes reports whether the filter selects a type of event, by its name or by its class. Unknown
// names select nothing.
func (f filter) passes(kind string) bool {
	return len(f) == 0 || slices.Contains(f, kind) || slices.Contains(f, kinds[kind]) || slices.Contains(f, anyEvent)
}

// changed maps a member's new status to the type of the event.
var changed = map[member.Status]string{
	member.Joining: "MemberJoined", member.WeaklyUp: "MemberWeaklyUp", member.Up: "MemberUp", member.Leaving: "MemberLeft",
	member.Exiting: "MemberExited", member.Down: "MemberDowned",
	member.PreparingForShutdown: "MemberPreparingForShutdown", member.ReadyForShutdown: "MemberReadyForShutdown",
}

// eventOf converts an event to its JSON form. ok is false for an event that has none.
func eventOf(n display.Namer, e troupe.Event) (doc domainEventJSON, ok bool) {
	uri := display.URIOf(n)
	about := func(kind string, m member.Member) (domainEventJSON, bool) {
		return domainEventJSON{Type: kind, Member: &eventMemberJSON{
			UniqueAddress: uniqueAddressJSON{Address: uri(m.Address), LongUID: m.UID},
			Status:        m.Status.String(), Roles: rolesOf(m), DataCenter: m.DataCenter,
		}}, kind != ""
	}
	leader := func(kind, role string, id member.ID) (domainEventJSON, bool) {
		doc := domainEventJSON{Type: kind, Role: role}
		if !id.IsZero() {
			doc.Address = uri(id.Address)
		}
		return doc, true
	}
	switch e := e.(type) {
	case troupe.MemberChanged:
		return about(changed[e.Member.Status], e.Member)
	case troupe.MemberRemoved:
		doc, ok := about(memberRemovedEvent, e.Member)
		doc.PreviousStatus = e.Previous.String()
		return doc, ok
	case troupe.UnreachableMember:
		return about("UnreachableMember", e.Member)
	case troupe.ReachableMember:
		return about("ReachableMember", e.Member)
	case troupe.LeaderChanged:
		return leader("LeaderChanged", "", e.Leader)
	case troupe.RoleLeaderChanged:
		return leader("RoleLeaderChanged", e.Role, e.Leader)
	default:
		return domainEventJSON{}, false
	}
}
