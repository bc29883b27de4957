package membership

import (
	"slices"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
)

// Vouch reports whether this node may confirm to a paused node that it is still a member. If so, that
// node's downing margin cannot begin before now.
func (c *Core) Vouch(now time.Time, id member.ID) bool {
	vouches := member.Lives(c.machine.View(), id) && !c.removals.names(id)
	if vouches {
		c.machine.NoteAnswer(now, id)
	}
	return vouches
}

func majority(members int) int { return members/2 + 1 }

// otherCentersTimeout is how long a paused node waits for the answers of other data centers.
const otherCentersTimeout = time.Second

// MayResume reports whether a node that has been paused since a time may act again. yes reports
// whether a member has confirmed the node's membership since then.
//
// The node's own data center decides. An operator may have downed the node from another one,
// though, so the others get a short time to say so, unless they have confirmed it too.
//
// With the log, a minority can remove a majority, whose members would confirm each other. So the node
// must also have read the log since, unless every member confirms it.
func (c *Core) MayResume(now, since time.Time, yes func(member.ID) bool) bool {
	v := c.machine.View()
	local := member.Select(v.Members, func(m member.Member) bool { return m.DataCenter == v.DataCenter })
	isSilent := func(m member.Member) bool {
		return m.ID != v.Self && m.UpNumber != member.NeverUp && member.Lives(v, m.ID) && !yes(m.ID)
	}
	if r := c.removals; r != nil && r.log.CurrentAt().Before(since) && slices.ContainsFunc(local, isSilent) {
		return false
	}
	othersHadTheirSay := now.Sub(since) >= otherCentersTimeout || confirmedBy(v, v.Members, yes)
	return othersHadTheirSay && confirmedBy(v, local, yes)
}

// confirmedBy reports whether a majority of members says yes, counting this node. It must also be a
// majority of those that have been Up, because a node that has joined since may be a member on one
// side of a partition only. A node that has not joined needs no confirmation.
func confirmedBy(v *member.View, members []member.Member, yes func(member.ID) bool) bool {
	self, in := v.SelfMember()
	if !in {
		return true
	}
	said, up, saidUp := 0, 0, 0
	for _, m := range members {
		says, cameUp := m.ID == self.ID || yes(m.ID), m.UpNumber != member.NeverUp
		switch {
		case says && cameUp:
			said, saidUp = said+1, saidUp+1
		case says:
			said++
		}
		if cameUp {
			up++
		}
	}
	return said >= majority(len(members)) && (up == 0 || saidUp >= majority(up))
}
