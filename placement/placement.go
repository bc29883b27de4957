// Package placement (low-level) maps IDs to shards and shards to nodes. All functions are pure and safe
// for concurrent use, so every node computes the same result.
//
// Applications choose a [ShardFunc], and a [Strategy] for a coordinator or an [Assigner] for a
// ring. [Plan] previews a change. [State], [Region] and [Runner] are extension API for custom
// strategies and assigners.
package placement

import "github.com/troupe-go/troupe/internal/basics/member"

// A Region is one node's part in an entity type: a place that can host shards.
type Region struct {
	ID     member.ID
	Shards []string // in the order in which they were allocated, oldest first
}

// State is what a decision is made from. A strategy reads it and keeps no part
// of it.
type State struct {
	// Regions are the eligible regions in a stable order; ties go to the first.
	Regions []Region
	// Members is the whole cluster, in the order of member.ID.Compare.
	Members []member.Member
	// Unreachable are the members that are held for unreachable.
	Unreachable []member.ID
	// DataCenter is the one of the node that asks.
	DataCenter string
	// Homes are the places of shards that were set from outside: see [External].
	Homes map[string]member.Address
	// Loads are what was measured of shards, as far as it is known: see
	// [LeastLoad].
	Loads map[string]Load
	// Impatient means that versions have been mixed for too long to keep delaying rebalancing.
	Impatient bool
}

// A Strategy decides for one entity type. Implementations are values without
// state of their own; one may be shared by all types of all nodes.
type Strategy interface {
	// Name identifies the strategy in logs and tools, such as "least-shards".
	Name() string
	// Allocate chooses the region of a shard that has none. It is false when no
	// region will do; the question is then asked again later.
	Allocate(s State, shard string) (region member.ID, ok bool)
	// Rebalance returns distinct shards to hand off and allocate again, none of them in inProgress.
	Rebalance(s State, inProgress []string) []string
}
