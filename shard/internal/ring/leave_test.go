package ring

import (
	"slices"
	"testing"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
)

// In a rolling upgrade, an old node may leave before its next read of the table shows the new one.
func TestLeaveRightAfterANewVersionHasJoined(t *testing.T) {
	set := Settings{Shards: 30}
	st := newStage(t, 3, set)
	leaver, fresh := st.actors[1], st.actors[2]
	fresh.away = true
	st.view(nil)
	view := *fresh.core.node.members.view
	view.Members = slices.Clone(view.Members)
	view.Members[2].AppVersion = "2.0.0"
	fresh.step(ViewChanged{View: &view})
	st.pass(5 * time.Second)
	for !leaver.core.node.store.lastReadAt.Equal(st.now) {
		st.pass(50 * time.Millisecond)
	}

	fresh.away = false
	fresh.keep()
	leaving := *leaver.core.node.members.view
	leaving.Members = slices.Clone(leaving.Members)
	leaving.Members[1].Status = member.Leaving
	leaver.step(ViewChanged{View: &leaving})
	st.pass(5 * time.Second)
	if got := st.count(set.Shards); got["n0"] != 15 || got["n2"] != 15 {
		t.Errorf("the shards by node are %v, want 15 on n0 and 15 on n2", got)
	}
}
