package gossip

import (
	"fmt"
	"slices"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/sorting"
)

// leaderActions returns the state that follows a converged one, and the members that have become
// Exiting in it. It returns p.State itself if there is nothing to do. published is the last state that
// subscribers have seen.
//
//	Joining, WeaklyUp     -> Up
//	Leaving               -> Exiting
//	PreparingForShutdown  -> ReadyForShutdown
//	Exiting, Down         -> removed
func leaderActions(cfg *Config, now time.Time, p, published Perspective, d *departures) (next *State, exiting []member.ID) {
	next = pruneTombstones(p.State, now.Add(-cfg.Times.TombstonesFor))
	for _, id := range removable(p, published, d.exited) {
		next = next.remove(id, now.UnixMilli(), d.endOf(next, id))
	}
	// A joiner leads while members that are Down still suspect the settled ones. It only removes the
	// former, because a settled member may become the leader meanwhile, and give other up-numbers.
	isSenior := func(m member.Member) bool { return m.DataCenter == p.DataCenter && settled(m.Status) }
	if p.joining() && slices.ContainsFunc(p.Members, isSenior) {
		return next, nil
	}
	onProbation := func(m member.Member) bool { return d.probation.holds(now, cfg, p, m.ID) }
	if up := slices.DeleteFunc(promoted(cfg, p), onProbation); len(up) > 0 {
		next = next.Update(up...)
		next.Quorum = 0 // It only applies to the first members.
	}
	// With the log, the leader leaves the step to any other member that still runs; see ownExit.mayExit.
	leaving := slices.DeleteFunc(localMembers(p, member.Leaving), func(m member.Member) bool {
		return cfg.UsesLog && m.ID != p.Self && !d.exited.has(m.ID)
	})
	next = withStatus(next, leaving, member.Exiting)
	next = withStatus(next, localMembers(p, member.PreparingForShutdown), member.ReadyForShutdown)
	for _, m := range leaving {
		exiting = append(exiting, m.ID)
	}
	return next, exiting
}

// promoted returns the new entries of the members that become Up. They get the next up-numbers in
// address order, so the number of a removed member may be used again.
func promoted(cfg *Config, p Perspective) []member.Member {
	if !mayMoveUp(cfg, p) {
		return nil
	}
	number := 0
	for _, m := range p.Members {
		if m.DataCenter == p.DataCenter && m.UpNumber != member.NeverUp {
			number = max(number, m.UpNumber)
		}
	}
	up := localMembers(p, member.Joining, member.WeaklyUp)
	for i := range up {
		number = min(number+1, member.NeverUp-1)
		up[i].Status, up[i].UpNumber = member.Up, number
	}
	return up
}

// mayMoveUp reports whether the cluster has the required members, in any status, and is not shutting down.
func mayMoveUp(cfg *Config, p Perspective) bool {
	return len(p.Members) >= p.Quorum && len(unmetMinimums(cfg, p)) == 0 && !member.ShuttingDown(p.Members)
}

// unmetMinimums describes, in order, each configured number of members that is not reached.
func unmetMinimums(cfg *Config, p Perspective) (unmet []string) {
	if n := len(p.Members); n < cfg.MinMembers {
		unmet = append(unmet, fmt.Sprintf("MinMembers is %d, and there are %d", cfg.MinMembers, n))
	}
	for role, required := range cfg.MinRoleMembers { // any order: the result is sorted
		if n := p.countRole(role); n < required {
			unmet = append(unmet, fmt.Sprintf("role %s needs %d members, and there are %d", role, required, n))
		}
	}
	sorting.Ascending(unmet)
	return unmet
}

// removable returns the Down and Exiting members that have confirmed their exit, are unreachable, or
// are Down in another data center, which this one does not monitor. An Exiting member there may still be
// handing off.
func removable(p, published Perspective, exited ids) []member.ID {
	unreachable := p.Table.against(p.local)
	return member.SelectIDs(p.Members, func(m member.Member) bool {
		if !going(m.Status) || m.ID == p.Self {
			return false
		}
		if p.Table.Worst(m.ID) == Terminated && !published.down(m.ID) {
			return false // Subscribers must see the crash before the removal.
		}
		hasExited := m.Status == member.Exiting && exited.has(m.ID)
		isDownElsewhere := m.DataCenter != p.DataCenter && m.Status == member.Down
		return hasExited || unreachable.has(m.ID) || isDownElsewhere
	})
}

// maxTombstones bounds the state if nodes restart very often.
const maxTombstones = 4096

// pruneTombstones drops the tombstones up to a time, and the oldest beyond maxTombstones.
func pruneTombstones(s *State, upTo time.Time) *State {
	s = s.PruneTombstones(upTo.UnixMilli())
	if len(s.Tombstones) <= maxTombstones {
		return s
	}
	var times []int64
	for _, t := range s.Tombstones {
		times = append(times, t.Removed)
	}
	sorting.Ascending(times)
	return s.PruneTombstones(times[len(times)-maxTombstones-1])
}

// markWeaklyUp lets reachable joiners work while there is no convergence. They own nothing that needs
// agreement. A cluster that still waits for its quorum does not begin with them.
func markWeaklyUp(cfg *Config, p Perspective) *State {
	if !mayMoveUp(cfg, p) || p.Quorum > 0 {
		return p.State
	}
	reachable := member.Select(localMembers(p, member.Joining), func(m member.Member) bool { return p.IsReachable(m.ID) })
	return withStatus(p.State, reachable, member.WeaklyUp)
}

// markDown returns the state in which members are Down, and those that were not before.
func markDown(s *State, members ...member.ID) (next *State, downed []member.ID) {
	for _, id := range members {
		if m, ok := s.Member(id); ok && m.Status != member.Down {
			s = s.MarkDown(id)
			downed = append(downed, id)
		}
	}
	return s, downed
}

// markPreparing moves those of the members that are Up to PreparingForShutdown.
func markPreparing(s *State, members []member.Member) *State {
	up := member.Select(members, func(m member.Member) bool { return m.Status == member.Up })
	return withStatus(s, up, member.PreparingForShutdown)
}

// withStatus returns the state in which members have a status, or s itself if there are none.
func withStatus(s *State, members []member.Member, status member.Status) *State {
	if len(members) == 0 {
		return s
	}
	changed := slices.Clone(members)
	for i := range changed {
		changed[i].Status = status
	}
	return s.Update(changed...)
}

// localMembers returns a copy of the members of this data center that have one of the statuses.
func localMembers(p Perspective, statuses ...member.Status) []member.Member {
	return member.Select(p.Members, func(m member.Member) bool {
		return m.DataCenter == p.DataCenter && slices.Contains(statuses, m.Status)
	})
}
