package region

import (
	"testing"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/shard/internal/protocol"
)

// The coordinator may see a node as Up before that node does. If the node is then cut off, it joins again
// instead of stopping, so it must not host anything yet.
func TestRegionHostsNothingUntilItSeesItselfUp(t *testing.T) {
	r := &rig{t: t, core: New(b, Settings{Agree: "x"}), now: time.Unix(0, 0), seq: map[uint64]uint64{}}
	r.view("a Up", "b Joining", "c Up")
	r.step(NoPort{From: c})
	r.from(a, protocol.HighestTerm{})
	r.claim(a, 1)
	r.from(a, protocol.Registered{Header: r.head(1)})

	r.host(at(1, 1), member.ID{})
	r.does()
	r.from(a, protocol.KeepPins{Header: r.head(1)}) // a later command must not make the first one obsolete
	r.view("a Up", "b Joining", "c Leaving")
	r.does()

	r.view("a Up", "b Up", "c Up")
	r.does(Host{Shard: at(1, 1).Shard, Epoch: epoch(1, 1)})
}
