package coordinator

import (
	"maps"
	"slices"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/sorting"
	"github.com/troupe-go/troupe/placement"
	"github.com/troupe-go/troupe/shard/internal/protocol"
)

// The reasons for which a State refuses a change.
const (
	ErrRegistered    = protocol.Error("shard coordinator: registered twice")
	ErrNotRegistered = protocol.Error("shard coordinator: no such region")
	ErrAllocated     = protocol.Error("shard coordinator: the shard has a home")
	ErrNotAllocated  = protocol.Error("shard coordinator: the shard has no home")
)

// State is who hosts what. It knows nothing of time, terms or messages.
// A method that returns an error has changed nothing.
type State struct {
	// Remember keeps shards that lost their home, so that they are placed again
	// without being asked for.
	Remember bool

	homes   map[string]member.ID
	regions map[member.ID][]string // shards in the order of allocation
	proxies map[member.ID]struct{}
	orphans map[string]struct{} // shards to be placed again
}

// NewState is the state of which nothing is known.
func NewState(remember bool) *State {
	return &State{
		Remember: remember,
		homes:    map[string]member.ID{},
		regions:  map[member.ID][]string{},
		proxies:  map[member.ID]struct{}{},
		orphans:  map[string]struct{}{},
	}
}

// AddRegion registers a region that can host shards.
func (s *State) AddRegion(region member.ID) error {
	if _, ok := s.regions[region]; ok {
		return ErrRegistered
	}
	s.regions[region] = nil
	return nil
}

// RemoveRegion removes a region, whose shards lose their home.
func (s *State) RemoveRegion(region member.ID) error {
	shards, ok := s.regions[region]
	if !ok {
		return ErrNotRegistered
	}
	delete(s.regions, region)
	for _, shard := range shards {
		s.orphan(shard)
	}
	return nil
}

// AddProxy registers a region that takes part in handoffs and hosts nothing.
func (s *State) AddProxy(region member.ID) error {
	if _, ok := s.proxies[region]; ok {
		return ErrRegistered
	}
	s.proxies[region] = struct{}{}
	return nil
}

// RemoveProxy removes a proxy.
func (s *State) RemoveProxy(region member.ID) error {
	if _, ok := s.proxies[region]; !ok {
		return ErrNotRegistered
	}
	delete(s.proxies, region)
	return nil
}

// Allocate gives a home to a shard that has none.
func (s *State) Allocate(shard string, region member.ID) error {
	shards, ok := s.regions[region]
	if !ok {
		return ErrNotRegistered
	}
	if _, ok := s.homes[shard]; ok {
		return ErrAllocated
	}
	s.homes[shard] = region
	s.regions[region] = append(shards, shard)
	delete(s.orphans, shard)
	return nil
}

// Deallocate takes away the home of a shard.
func (s *State) Deallocate(shard string) error {
	region, ok := s.homes[shard]
	if !ok {
		return ErrNotAllocated
	}
	i := slices.Index(s.regions[region], shard)
	s.regions[region] = slices.Delete(s.regions[region], i, i+1)
	s.orphan(shard)
	return nil
}

func (s *State) orphan(shard string) {
	delete(s.homes, shard)
	if s.Remember {
		s.orphans[shard] = struct{}{}
	}
}

// Home is the region of a shard.
func (s *State) Home(shard string) (member.ID, bool) {
	region, ok := s.homes[shard]
	return region, ok
}

// Shards of a region, in the order of allocation. The caller changes nothing.
func (s *State) Shards(region member.ID) []string { return s.regions[region] }

// Regions that can host, in order, with their shards.
func (s *State) Regions() []placement.Region {
	regions := make([]placement.Region, 0, len(s.regions))
	for _, id := range sorting.Collect(maps.Keys(s.regions), member.ID.Compare) {
		regions = append(regions, placement.Region{ID: id, Shards: s.regions[id]})
	}
	return regions
}

// Orphans are the shards that lost their home, in order.
func (s *State) Orphans() []string { return sorting.Keys(s.orphans) }
