package downing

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

// An exiting member cannot be downed, so giving up changes nothing in its view.
func TestAnExitingNodeOnTheSmallerSideAsksForNoTickInThePast(t *testing.T) {
	r := NewResolver(nodeID(1), "default", Settings{Strategy: LeaseMajority{}})
	r.AllowPause()
	r.Step(at(0), ViewChanged{viewOf(1, 5)})
	v := viewOf(1, 5, 2, 3, 4)
	v.Members[1].Status, v.Leader = member.Exiting, nodeID(0)
	out := r.Step(at(1), ViewChanged{v})
	for ticks := 0; !out.Wake.IsZero(); ticks++ {
		if ticks > 100 {
			t.Fatalf("the resolver keeps asking for a tick at %v", out.Wake)
		}
		out = r.Step(out.Wake, Tick{})
	}
}
