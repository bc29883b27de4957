package gossip

import (
	"testing"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
)

// The joiner a leads because c, which is Down, still suspects b. If it made b Exiting, it could promote
// itself next, while b promotes it with another up-number.
func TestAJoinerThatLeadsBesideALeavingMemberOnlyRemoves(t *testing.T) {
	a, b, c := named("a"), named("b"), named("c")
	joiner := mem("a", member.WeaklyUp)
	joiner.UpNumber = member.NeverUp
	s := stateOf(joiner, mem("b", member.Leaving), mem("c", member.Down))
	table := Table{}.Set(c, b, Unreachable).Set(b, c, Unreachable)
	p := Perspective{State: s.withTable(table), Self: a, DataCenter: "default"}
	same(t, "leader", p.Leader(), a)

	next, exiting := leaderActions(&Config{}, time.Unix(1, 0), p, p, &departures{})
	same(t, "exiting", exiting, []member.ID(nil))
	same(t, "members", next.Members, []member.Member{joiner, mem("b", member.Leaving)})
}
