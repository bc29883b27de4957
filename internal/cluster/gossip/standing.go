package gossip

import (
	"slices"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
)

// standing tracks how firmly this node belongs to its cluster.
//
//	joining     -> Up           the leader promotes it
//	joining     -> starts over  it is stranded or omitted, or its only Up member has a successor
//	Up          -> established  the older members of its data center have seen it Up, and it has read the log
//	Up          -> starts over  the resolver gives up, and the verdict log is in use
//	Up          -> stops        its only other Up member has a successor
//
// The leader promotes a member without waiting for the joining ones. So a member that is not
// established may not know all members that are Up. If it removed those that it knows, it would form a
// second cluster beside the others.
type standing struct {
	cfg *Config

	established bool
	isSeenUp    bool // by all older members; with the verdict log, it is established only at [CaughtUp]
	knowUp      ids  // the members that have seen a version in which this node is Up

	// mayHaveBegun says that this node has agreed to a version in which another could promote the
	// first members. Any other joiner may then be Up, although the news has not come.
	mayHaveBegun bool

	// mayHaveUp says that this node has seen a member Up, or enough members for a promotion. It stays
	// set when the cluster shrinks, because a data center may have begun behind a partition.
	mayHaveUp bool

	unknownSince time.Time // since when members have sent only states without this node
	aloneSince   time.Time // since when no reachable member can promote this node
}

// noteSize records whether a member of any data center may be Up by now.
func (s *standing) noteSize(p Perspective) { s.mayHaveUp = !s.isBeforeAnyPromotion(p) }

// isBeforeAnyPromotion reports whether the cluster still waits for its first required members.
func (s *standing) isBeforeAnyPromotion(p Perspective) bool {
	cameUp := func(m member.Member) bool { return m.UpNumber != member.NeverUp }
	return !s.mayHaveUp && !mayMoveUp(s.cfg, p) && !slices.ContainsFunc(p.Members, cameUp)
}

// establish records who has seen this node Up. It reports whether the node has just become Up.
//
// A younger member need not have seen it, because every version in which that one is Up has this node
// Up too. Otherwise one that failed as both were promoted would keep all others from deciding.
func (s *standing) establish(p Perspective) (justUp bool) {
	if s.established || !p.cameUp(p.Self) {
		return false
	}
	justUp = len(s.knowUp) == 0
	s.knowUp = s.knowUp.union(p.Seen).with(p.Self)
	own := p.selfMember().UpNumber
	s.isSeenUp = !slices.ContainsFunc(p.Members, func(m member.Member) bool {
		isElder := m.DataCenter == p.DataCenter && m.UpNumber <= own
		return isElder && settled(m.Status) && !s.knowUp.has(m.ID)
	})
	s.established = s.isSeenUp && !s.cfg.UsesLog
	return justUp
}

// stranded returns why this joining member must start over, or "".
func (s *standing) stranded(now time.Time, in Summary) (reason string) {
	if !in.joining() {
		return ""
	}
	var anyDown, anySenior, reachesSenior, anyForeign, anyForeignSenior bool
	for _, m := range in.Members {
		if m.DataCenter != in.DataCenter {
			anyForeign = true
			anyForeignSenior = anyForeignSenior || settled(m.Status)
			continue
		}
		isSenior := settled(m.Status) || m.Status == member.Exiting
		anyDown = anyDown || m.Status == member.Down
		anySenior = anySenior || isSenior
		reachesSenior = reachesSenior || isSenior && !ids(in.unreachable).has(m.ID)
	}
	// A cluster that still waits for more members loses nothing by waiting.
	isDue := anySenior || mayMoveUp(s.cfg, in.Perspective)
	ownLeaderMayPromote := len(in.unreachable) == 0 && in.leader != in.Self
	// Each data center has its own leader, which does not wait for this one's members to be reachable.
	anotherMayPromote := isDue && !anySenior && (ownLeaderMayPromote || anyForeign)
	s.mayHaveBegun = s.mayHaveBegun || anotherMayPromote
	switch {
	case anyDown && !anySenior: // Those that have downed them may not know this node.
		return "all members that could promote it were downed"
	case !anySenior && anyForeignSenior && isDue && s.omittedBy(now): // It does not monitor them.
		return "it is the first of its data center, and hears from no member of another"
	case reachesSenior, len(in.unreachable) == 0, !isDue:
		s.aloneSince = time.Time{}
	case s.aloneSince.IsZero():
		s.aloneSince = now
	case now.Sub(s.aloneSince) >= s.cfg.Times.JoinTimeout:
		return "it cannot reach any member that could promote it"
	}
	return ""
}

// omittedBy records that a member has sent a state without this node, and reports whether to give up.
//
// That is normal just after a join. If it lasts for Times.JoinTimeout, the member that admitted this
// node has died before it spread the news, and the others will never accept its gossip.
// An established member stays, because it is the sender that is out of date.
func (s *standing) omittedBy(now time.Time) (giveUp bool) {
	if s.established {
		return false
	}
	if s.unknownSince.IsZero() {
		s.unknownSince = now
	}
	return now.Sub(s.unknownSince) >= s.cfg.Times.JoinTimeout
}

// recognizedBy records gossip from a member that knows this node. One that has never been Up does not
// count, because it may be just as unknown to the others.
func (s *standing) recognizedBy(state *State, from member.ID) {
	if state.cameUp(from) {
		s.unknownSince = time.Time{}
	}
}

// checkReplacement returns why this member must not let a node replace its predecessor, or "". isLast
// reports that it knows no other member that could establish it, so that waiting will not help.
func (s *standing) checkReplacement(p Perspective, node member.ID) (reason string, isLast bool) {
	old, replaces := predecessor(p, node)
	seniors := seniorsOf(p, old.DataCenter)
	switch {
	case !replaces:
		return "", false
	case s.isBeforeAnyPromotion(p):
		return "", false
	case old.DataCenter != p.DataCenter: // That data center promotes members without telling this one.
		return "only a member of data center " + old.DataCenter + " can replace " + old.ID.String(), false
	case s.established:
		return "", false
	}
	others := seniors.without(old.ID).without(p.Self)
	return "it has only just joined, and so cannot replace " + old.ID.String(), len(others) == 0
}

// seniorsOf returns the members of a data center whose agreement a promotion there needs.
func seniorsOf(p Perspective, dataCenter string) ids {
	return member.SelectIDs(p.Members, func(m member.Member) bool { return m.DataCenter == dataCenter && settled(m.Status) })
}

// mayMissFirstMember reports whether this member must leave a join to an established one. The joiner would be the
// first of its data center in this view, which may lack the true first member. If that is the joiner's predecessor,
// a merge would remove it without a decision, and the joiner could come Up beside the members that only it knows.
func (s *standing) mayMissFirstMember(p Perspective, join Join) bool {
	if s.established || p.Has(join.Node) || !mayMoveUp(s.cfg, p) {
		return false
	}
	seniors := member.Select(p.Members, func(m member.Member) bool { return settled(m.Status) })
	return len(seniors) > 0 && !slices.ContainsFunc(seniors, func(m member.Member) bool { return m.DataCenter == join.DataCenter })
}

// predecessor returns the earlier incarnation at a node's address, if that is still to be removed.
func predecessor(p Perspective, node member.ID) (old member.Member, found bool) {
	old, occupied := p.at(node.Address)
	return old, occupied && node.Replaces(old.ID) && old.ID != p.Self && !going(old.Status)
}
