package ring

import (
	"slices"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/placement"
)

// maxVersion is how much of a version counts: a note has a bound.
const maxVersion = 256

// write makes the notes of this node anew.
func (c *Core) write() {
	note := c.note
	c.staying = note.Append(nil)
	note.Leaving = true
	c.going = note.Append(nil)
}

// runs notes the version of the program on this node.
func (c *Core) runs(version string) {
	if version = version[:min(len(version), maxVersion)]; version != c.note.Version {
		c.note.Version = version
		c.write()
	}
}

// timeRollOut notes since when the table has had several versions.
func (c *Core) timeRollOut(now time.Time) {
	seats := c.table.seats
	mixed := slices.ContainsFunc(seats, func(s taken) bool { return s.Version != seats[0].Version })
	switch {
	case !mixed:
		c.table.mixed = time.Time{}
	case c.table.mixed.IsZero():
		c.table.mixed = now
	}
}

// assignByVersion assigns the shards, and says in this node's lease whether RollOut is over. All nodes
// ignore versions while any lease says so.
func (c *Core) assignByVersion(runners []placement.Runner, between choice) []member.Address {
	t, group := &c.table, placement.Group{Name: c.set.Group, Shards: c.set.Shards}
	isOverdue := !t.mixed.IsZero() && t.at.Sub(t.mixed) >= c.set.RollOut
	if isOverdue != c.note.Impatient {
		c.note.Impatient = isOverdue
		c.write()
	}
	between.preferred = c.set.Assign.Assign(group, runners, between.holders)
	if t.mixed.IsZero() {
		return between.preferred
	}
	versionless := slices.Clone(runners)
	for i := range versionless {
		versionless[i].Version = ""
	}
	between.even = c.set.Assign.Assign(group, versionless, between.holders)
	if slices.ContainsFunc(t.seats, func(s taken) bool { return s.Impatient }) {
		return between.even
	}
	return between.homes()
}

// hostOf describes the node of a lease. Its age is that of the member, because an outage of the store
// reorders the leases.
func (c *Core) hostOf(s taken) lastHost {
	host := lastHost{isLeaving: s.Leaving || s.Node == c.self && c.leaving}
	if c.view != nil {
		host.Member, _ = c.view.Member(s.Node)
	}
	host.ID, host.AppVersion = s.Node, s.Version
	return host
}

// timeVacancy returns how long ago a free shard was first needed. The recovery from an outage does not count.
func (c *Core) timeVacancy(s *shard, isRecovering bool) time.Duration {
	switch {
	case !s.free() || isRecovering:
		s.vacant = time.Time{}
	case !s.vacant.IsZero():
		return c.table.at.Sub(s.vacant)
	case c.needed(s):
		s.vacant = c.table.at
	}
	return 0
}

// A node that has regained its lease waits for the others for one lease, but at least for minRecovery.
const minRecovery = 5 * time.Second

// isRecovering reports whether this node has just regained its lease, and the hosts' versions differ.
func (c *Core) isRecovering() bool {
	isRecent := c.table.at.Before(c.seat.regained.Add(max(c.set.Lease, minRecovery)))
	if !isRecent || c.view == nil || c.leaving || c.table.misfit != nil {
		return false
	}
	self, _ := c.view.SelfMember()
	return slices.ContainsFunc(c.view.Members, func(m member.Member) bool {
		return m.DataCenter == self.DataCenter && m.HasRole(c.set.Role) && m.AppVersion != self.AppVersion
	})
}

// restoreHomes assigns each shard to its last host, if that can be expected back. After an outage of
// the store, the first node to return would otherwise take all shards, whatever its version.
func (c *Core) restoreHomes() {
	for n := range min(len(c.names), len(c.table.homes)) {
		s, ok := c.shards[c.names[n]]
		if !ok || s.latest.state == given {
			continue
		}
		host := s.latest.node
		isLeaving := slices.ContainsFunc(c.table.seats, func(s taken) bool { return s.Node == host && s.Leaving })
		if member.StatusIn(c.view, host) == member.Up && c.view.Reachable(host) && !isLeaving {
			c.table.homes[n] = host
		}
	}
}

// upgradeTarget returns the target that was chosen when a handoff began, unless the shard has since
// been assigned to a node of another version. No rebalance corrects the choice during a rolling upgrade.
func (c *Core) upgradeTarget(s *shard, chosen member.ID) member.ID {
	assigned := c.assigned(s)
	if c.takes(assigned) && c.versionOf(assigned) != c.versionOf(chosen) {
		return assigned
	}
	return chosen
}

// versionOf returns the version in a node's lease, or "" if it has none.
func (c *Core) versionOf(id member.ID) string {
	for _, s := range c.table.seats {
		if s.Node == id {
			return s.Version
		}
	}
	return ""
}
