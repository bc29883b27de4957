package ring

import (
	"slices"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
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

// timeRollOut sees how long the table has had several versions. When that is too
// long this node says so on its seat and does not act on it alone: two that assign
// differently for long would each leave a free shard to the other.
func (c *Core) timeRollOut(now time.Time) {
	seats := c.table.seats
	mixed := slices.ContainsFunc(seats, func(s taken) bool { return s.Version != seats[0].Version })
	switch {
	case !mixed:
		c.table.mixed = time.Time{}
	case c.table.mixed.IsZero():
		c.table.mixed = now
	}
	if impatient := mixed && now.Sub(c.table.mixed) >= c.set.RollOut; impatient != c.note.Impatient {
		c.note.Impatient = impatient
		c.write()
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
