package clusterapi

import (
	"testing"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/basics/member"
)

type unnamed struct{}

func (unnamed) Name() string   { return "" }
func (unnamed) Scheme() string { return "" }

func TestEventsByTypeAndClass(t *testing.T) {
	events := []troupe.Event{troupe.MemberRemoved{Member: member.Member{Status: member.Removed}, Previous: member.Exiting}}
	for s := range changed {
		events = append(events, troupe.MemberChanged{Member: member.Member{Status: s}})
	}
	events = append(events, troupe.UnreachableMember{}, troupe.ReachableMember{},
		troupe.LeaderChanged{}, troupe.RoleLeaderChanged{Role: "web"},
		troupe.SeenChanged{}, troupe.ReachabilityChanged{}, troupe.Stalled{}, troupe.AnotherCluster{}, troupe.Ignored{})
	for _, tt := range []struct {
		want   filter
		passed int
	}{
		{nil, 13},
		{filter{"ClusterDomainEvent"}, 13},
		{filter{"MemberEvent"}, 9},
		{filter{"ReachabilityEvent"}, 2},
		{filter{"MemberRemoved"}, 1},
		{filter{"MemberUp", "MemberDowned", "LeaderChanged"}, 3},
		{filter{"MemberEvent", "MemberUp"}, 9},
		{filter{"NoSuchEvent"}, 0},
		{filter{"NoSuchEvent", "RoleLeaderChanged"}, 1},
		{filter{""}, 0},
	} {
		passed := 0
		for _, e := range events {
			if doc, ok := eventOf(unnamed{}, e); ok && tt.want.passes(doc.Type) {
				passed++
			}
		}
		if passed != tt.passed {
			t.Errorf("of all events, %d pass %q, want %d", passed, tt.want, tt.passed)
		}
	}
}
