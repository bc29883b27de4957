package placement

import (
	"cmp"
	"slices"

	"github.com/troupe-go/troupe/internal/basics/member"
)

// External keeps shards at the addresses pinned in [State.Homes]. A pin survives a restart of its
// node. While that node is absent or leaving, the shard is placed normally.
type External struct {
	// Otherwise places and balances the shards that are not at a home.
	// Default [LeastShards].
	Otherwise Strategy
	// Limit is how many shards a round moves to their homes at most. Default 100.
	Limit int
}

// Name is "external".
func (External) Name() string { return "external" }

// Allocate returns the region at the shard's home.
func (e External) Allocate(s State, shard string) (region member.ID, ok bool) {
	if id, ok := s.home(shard); ok {
		return id, true
	}
	return e.otherwise().Allocate(s, shard)
}

// Rebalance returns the shards that are not at their pinned homes, even during a rolling update. If
// there are none, it balances the others, but names no shard that Allocate would give back to its region.
func (e External) Rebalance(s State, inProgress []string) []string {
	if s.stuck() != "" {
		return nil
	}
	if moves := e.homewards(s, inProgress); len(moves) > 0 {
		return moves
	}
	moves := e.otherwise().Rebalance(s.withoutHomes(), inProgress)
	if len(s.Homes) == 0 {
		return moves
	}
	return e.withoutReturns(s, moves)
}

// withoutReturns tries the moves in turn, and keeps those that change a shard's region. The moves were
// chosen without the pinned shards, whereas Allocate counts them, so the two can disagree for ever.
func (e External) withoutReturns(s State, moves []string) (kept []string) {
	s.Regions = slices.Clone(s.Regions)
	for _, shard := range moves {
		from := slices.IndexFunc(s.Regions, func(r Region) bool { return slices.Contains(r.Shards, shard) })
		if from < 0 {
			continue
		}
		before := s.Regions[from].Shards
		s.Regions[from].Shards = slices.DeleteFunc(slices.Clone(before), func(name string) bool { return name == shard })
		id, _ := e.Allocate(s, shard)
		to := slices.IndexFunc(s.Regions, func(r Region) bool { return r.ID == id })
		if to == from {
			s.Regions[from].Shards = before
			continue
		}
		kept = append(kept, shard)
		if to >= 0 {
			s.Regions[to].Shards = append(slices.Clip(s.Regions[to].Shards), shard)
		}
	}
	return kept
}

func (e External) homewards(s State, inProgress []string) []string {
	limit := cmp.Or(e.Limit, 100) - len(inProgress)
	var moves []string
	for _, r := range s.Regions {
		for _, shard := range r.Shards {
			home, ok := s.home(shard)
			if ok && home != r.ID && len(moves) < limit && !slices.Contains(inProgress, shard) {
				moves = append(moves, shard)
			}
		}
	}
	return moves
}

// home is the region at the address that was set for the shard, if it can take it.
func (s State) home(shard string) (region member.ID, ok bool) {
	address, ok := s.Homes[shard]
	if !ok {
		return member.ID{}, false
	}
	for _, r := range s.Regions {
		if r.ID.Address != address {
			continue
		}
		if m, ok := member.Find(s.Members, r.ID); ok && !going(m.Status) {
			return r.ID, true
		}
	}
	return member.ID{}, false
}

// withoutHomes leaves out the shards that have a home.
func (s State) withoutHomes() State {
	regions := make([]Region, len(s.Regions))
	for i, r := range s.Regions {
		regions[i] = Region{ID: r.ID, Shards: slices.DeleteFunc(slices.Clone(r.Shards), func(shard string) bool {
			_, ok := s.home(shard)
			return ok
		})}
	}
	s.Regions = regions
	return s
}

func (e External) otherwise() Strategy { return cmp.Or[Strategy](e.Otherwise, LeastShards{}) }
