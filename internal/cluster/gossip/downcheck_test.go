package gossip

import (
	"testing"

	"github.com/troupe-go/troupe/internal/basics/member"
)

func TestOnlyAnEstablishedMemberOfTheSameDataCenterMayDown(t *testing.T) {
	const up, joining = member.Up, member.Joining
	upNumber := func(s member.Status) int {
		if s == joining {
			return member.NeverUp
		}
		return 1
	}
	for name, tt := range map[string]struct {
		self, target  member.Status
		dataCenter    string // of the target; this node is in the west
		isEstablished bool
		minMembers    int
		want          string
	}{
		"an established member":       {up, up, "west", true, 0, ""},
		"one that leaves":             {member.Leaving, up, "west", true, 0, ""},
		"one that exits":              {member.Exiting, up, "west", true, 0, "this node is Exiting"},
		"one that has just become Up": {up, up, "west", false, 0, "this node is not Up yet"},
		"a joiner":                    {joining, up, "west", false, 0, "this node is not Up yet"},
		"a joiner among joiners":      {joining, joining, "west", false, 0, "this node is not Up yet"},
		"no member can be Up yet":     {joining, joining, "west", false, 3, ""},
		"another data center":         {up, up, "east", true, 0, "this node is in data center west"},
		"a joiner in another":         {up, joining, "east", true, 0, "this node is in data center west"},
		"the cluster has shrunk":      {up, joining, "east", true, 3, "this node is in data center west"},
		"a member that is Down":       {up, member.Down, "east", true, 0, ""},
	} {
		self := member.Member{ID: member.ID{Address: addr(0), UID: 1}, Status: tt.self, UpNumber: upNumber(tt.self), DataCenter: "west"}
		target := member.Member{ID: member.ID{Address: addr(1), UID: 2}, Status: tt.target, UpNumber: upNumber(tt.target), DataCenter: tt.dataCenter}
		p := Perspective{State: new(State).Update(self, target), Self: self.ID, DataCenter: "west"}
		s := standing{cfg: &Config{MinMembers: tt.minMembers}}
		check := DownCheck{state: p, isEstablished: tt.isEstablished, isBeforeAnyPromotion: s.isBeforeAnyPromotion(p)}
		if got := check.Refusal(target.Address); got != tt.want {
			t.Errorf("%s: the refusal is %q, want %q", name, got, tt.want)
		}
		if got := check.Refusal(self.Address); got != "" {
			t.Errorf("%s: it refuses to down itself, because %s", name, got)
		}
	}
}
