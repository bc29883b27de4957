package gossip

import (
	"slices"

	"github.com/troupe-go/troupe/internal/basics/member"
)

// LogState is what the verdict log says about this node's data center.
type LogState struct {
	HasEntries bool // some slot has been written
	IsClaimed  bool // this node has claimed the data center, and any earlier members of it have stopped or paused
}

// forbidsFirstMembers reports whether a data center that seems empty must be claimed before a member
// becomes Up in it. An operator may have downed its last listed member from another data center, while
// members that only that one knew still run. That is impossible in a cluster that has never lost a member.
func (l LogState) forbidsFirstMembers(cfg *Config, p Perspective) bool {
	if !cfg.UsesLog || l.IsClaimed || !mayMoveUp(cfg, p) {
		return false
	}
	var anyForeign, anyDown bool
	for _, m := range p.Members {
		if m.DataCenter == p.DataCenter && settled(m.Status) {
			return false
		}
		anyForeign = anyForeign || m.DataCenter != p.DataCenter
		anyDown = anyDown || m.Status == member.Down
	}
	anyLost := slices.ContainsFunc(p.Tombstones, func(t Tombstone) bool { return t.End != member.Exited })
	return anyForeign && (l.HasEntries || anyDown || anyLost)
}
