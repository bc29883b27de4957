package region

import (
	"testing"
	"time"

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
func TestRegionOffersToHostOnceItSeesItselfUp(t *testing.T) {
	r := registeredJoiner(t)
	r.claim(a, 1)
	r.says(a, protocol.Report{Term: 1, Coordinator: a, Agree: "x", Joining: true})
	r.view("a Up", "b Up", "c Up")
	r.says(a, protocol.Report{Term: 1, Coordinator: a, Agree: "x"})
}
