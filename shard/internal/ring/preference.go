package ring

import (
	"slices"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/placement"
)

// A choice has the two assignments between which a ring chooses while its versions differ. All slices
// but the runners are indexed by shard.
type choice struct {
	runners   []placement.Runner
	oldest    string // the version of the runner that has been a member the longest
	holders   []member.Address
	hosts     []lastHost
	preferred []member.Address // with the preference for the newest version
	even      []member.Address // without it
}

// A lastHost is what this node knows of the latest node that has held a shard.
type lastHost struct {
	known   bool
	version string
}

// isRollback reports whether the oldest runner has the highest version.
func (c choice) isRollback() bool {
	return !slices.ContainsFunc(c.runners, func(r placement.Runner) bool {
		return isLower(c.oldest, r.Version)
	})
}

// crowds reports whether the preference would raise a runner above one and a half shares. In an
// upgrade, shards without a known host do not count, because newer code may have had them.
func (c choice) crowds() bool {
	gets, has, share := map[member.Address]int{}, map[member.Address]int{}, map[member.Address]int{}
	isRollback := c.isRollback()
	for n, host := range c.hosts[:min(len(c.hosts), len(c.preferred), len(c.even))] { // a custom assigner may return fewer
		has[c.holders[n]]++
		share[c.even[n]]++
		if host.known || isRollback {
			gets[c.preferred[n]]++
		}
	}
	return slices.ContainsFunc(c.runners, func(r placement.Runner) bool {
		return gets[r.Address] > max(has[r.Address], 2+3*share[r.Address]/2)
	})
}

// downgrades reports whether the even assignment would return a shard to older code during an upgrade.
func (c choice) downgrades() bool {
	versions := map[member.Address]string{}
	for _, r := range c.runners {
		versions[r.Address] = r.Version
	}
	for n, host := range c.hosts[:min(len(c.hosts), len(c.even))] {
		if host.known && isLower(versions[c.even[n]], host.version) {
			return !c.isRollback()
		}
	}
	return false
}

func isLower(a, b string) bool {
	if a == b {
		return false
	}
	x, _ := placement.ParseVersion(a) // a node does not start with an invalid one
	y, _ := placement.ParseVersion(b)
	return x.Compare(y) < 0
}

// A preference decides whether the newest version is preferred. All nodes must agree on that before
// long, or each would leave a free shard to another. So a node that gives up the preference sets
// [Note.Impatient], and the others follow.
type preference struct {
	crowded bool      // this node has given it up, because it would crowd a runner
	flagged time.Time // since when leases have had the flag although this node sees no crowding
}

// next takes whether any lease has the flag, and how long a node may need to withdraw one.
func (p preference) next(now time.Time, c choice, isFlagged bool, withdrawal time.Duration) (_ preference, homes []member.Address) {
	downgrades := c.downgrades()
	switch {
	case c.crowds() && !downgrades, p.crowded && c.isRollback():
		return preference{crowded: true}, c.even
	case !isFlagged:
		return preference{}, c.preferred
	case p.flagged.IsZero():
		p = preference{flagged: now}
	}
	// A flag that was set for crowding is about to be withdrawn. One that stays means that the time is up.
	if downgrades && now.Sub(p.flagged) < withdrawal {
		return p, c.preferred
	}
	return p, c.even
}
