package region

import (
	"testing"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/member/membertest"
	"github.com/troupe-go/troupe/shard/internal/protocol"
)

func registeredJoiner(t *testing.T) *rig {
	r := &rig{t: t, core: New(b, Settings{Agree: "x"}), now: time.Unix(0, 0), seq: map[uint64]uint64{}}
	r.view("a Up", "b Joining", "c Up")
	r.step(NoPort{From: c})
	r.from(a, protocol.HighestTerm{})
	r.claim(a, 1)
	r.from(a, protocol.Registered{Header: r.head(1)})
	return r
}

// The coordinator may see a node as Up before that node does. If the node is then cut off, it joins again
// instead of stopping, so it must not host anything yet.
func TestRegionHostsNothingUntilItSeesItselfUp(t *testing.T) {
	r := registeredJoiner(t)
	r.host(at(1, 1), member.ID{})
	r.does()
	r.from(a, protocol.KeepPins{Header: r.head(1)}) // a later command must not make the first one obsolete
	r.view("a Up", "b Joining", "c Leaving")
	r.does()

	r.view("a Up", "b Up", "c Up")
	r.does(Host{Shard: at(1, 1).Shard, Epoch: epoch(1, 1)})
}

// The node may never be promoted if the coordinator crashes, so its successor must not wait for that.
func TestAHeldCommandDoesNotDelayTheNextCoordinator(t *testing.T) {
	r := registeredJoiner(t)
	r.host(at(1, 1), member.ID{})
	r.view("a Removed crashed", "b Joining", "c Up")
	r.claim(c, 2)
	r.says(c, protocol.Report{Term: 2, Coordinator: c, Agree: "x"})

	r.view("b Up", "c Up")
	r.does() // the held command is obsolete
}

func TestANodeThatLeavesBeforeItsPromotionRefusesItsShards(t *testing.T) {
	r := registeredJoiner(t)
	r.host(at(1, 1), member.ID{})
	leaving := membertest.View(t, b, "a Up", "b Joining", "c Up")
	leaving.Members[1].Status = member.Leaving // it keeps the number of a node that has never been Up
	r.step(ViewChanged{View: leaving})
	r.does()
	r.says(a, protocol.GracefulShutdown{}, protocol.ShardsStopped{Shards: []protocol.Tenure{at(1, 1)}}, protocol.GracefulShutdown{})
}

// A coordinator ends its term when a region refuses a command and names that term, even if it is its own.
func TestAHeldCommandOfAnEarlierTermDoesNotEndTheCurrentOne(t *testing.T) {
	r := registeredJoiner(t)
	r.host(at(1, 1), member.ID{})
	r.claim(a, 2)
	r.from(a, protocol.Registered{Header: r.head(2)})
	r.host(at(2, 1), member.ID{})

	r.view("a Up", "b Up", "c Up")
	r.does(Host{Shard: at(2, 1).Shard, Epoch: epoch(2, 1)})
	r.says(a, protocol.ShardsStarted{Shards: []protocol.Tenure{at(2, 1)}})
}
