package ring

import (
	"slices"
	"testing"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
)

// A crowded canary leaves shards to an old node. That node does not know their last hosts, as if it had
// just started, and so it leaves them to the canary.
func TestShardsAreTakenWhenNodesRememberDifferentHosts(t *testing.T) {
	set := Settings{Shards: 60, Lease: 3 * time.Second}
	st := newStage(t, 6, set)
	st.view(nil)
	st.pass(10 * time.Second)
	old, canary := st.actors[0], st.actors[5]
	view := *canary.core.node.members.view
	view.Members = slices.Clone(view.Members)
	view.Members[5].AppVersion = "2"
	canary.step(ViewChanged{View: &view})
	st.pass(3 * time.Second)

	for _, a := range st.actors[2:5] {
		a.away, a.mute, a.core.isRemoved = true, true, true
		clear(a.hosts)
		st.store.rise(a.id.String())
	}
	for _, a := range st.actors[:2] {
		for i := range a.core.node.assignment.history {
			a.core.node.assignment.history[i].lastHost.Member = member.Member{}
		}
	}
	st.pass(2 * time.Second)
	if len(st.store.locks) == set.Shards {
		t.Fatal("the nodes have agreed, so the test shows nothing")
	}
	st.pass(4 * time.Second)
	if len(st.store.locks) != set.Shards || len(old.hosts) != 10 {
		t.Errorf("%d shards are locked, and an old node has %d; want 60 and 10", len(st.store.locks), len(old.hosts))
	}
}
