package sbr

import (
	"slices"
	"testing"

	"github.com/troupe-go/troupe/internal/basics/member"
)

// Node 0 has downed itself, 3 and 4, so that its suspicions of those two no longer count. Node 2 is then
// cut off, and may be with them. Node 1 must not count them for its own side.
func TestADownedMemberThatNoNodeSuspectsCountsForTheOtherSide(t *testing.T) {
	r := NewResolver(nodeID(1), "default", Settings{Strategy: KeepMajority{}})
	r.Step(at(0), ViewChanged{viewOf(1, 5, 3, 4)})
	v := viewOf(1, 5, 2)
	for _, i := range []int{0, 3, 4} {
		v.Members[i].Status = member.Down
	}
	out := untilDecided(r, r.Step(at(1), ViewChanged{v}))
	if !slices.Contains(out.Down, nodeID(1)) {
		t.Errorf("downed %v, want this node, which is one of five", out.Down)
	}
}
