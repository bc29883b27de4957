package ring

import (
	"iter"
	"slices"
	"strconv"
	"strings"

	"github.com/troupe-go/troupe/internal/basics/member"
)

// A shardSet has the shards that this node has heard of. It contains only shards that the type has, so
// other nodes cannot make it grow without limit.
type shardSet struct {
	set      *Settings
	byName   map[string]*shard
	byNumber []*shard // the shards with the names from 0 to Settings.Shards-1; nil until one is added
	sorted   []*shard // by name, so that no output depends on map order
}

func newShardSet(set *Settings) shardSet {
	shards := shardSet{set: set, byName: map[string]*shard{}, byNumber: make([]*shard, set.Shards)}
	for _, name := range set.Always {
		shards.add(name).isAlways = true
	}
	return shards
}

// find returns a shard, or nil if this node has not heard of it.
func (ss *shardSet) find(name string) *shard { return ss.byName[name] }

// get returns a shard, and adds it if necessary. It returns nil if the type has no such shard.
func (ss *shardSet) get(name string) *shard {
	if !ss.set.Exists(name) {
		return nil
	}
	return ss.add(name)
}

func (ss *shardSet) add(name string) *shard {
	if s := ss.byName[name]; s != nil {
		return s
	}
	s := newShard(name, ss.set)
	ss.byName[name] = s
	at, _ := slices.BinarySearchFunc(ss.sorted, name, func(s *shard, name string) int { return strings.Compare(s.name, name) })
	ss.sorted = slices.Insert(ss.sorted, at, s)
	if s.number < len(ss.byNumber) && strconv.Itoa(s.number) == name {
		ss.byNumber[s.number] = s
	}
	return s
}

// addAssigned adds the shards that are assigned to a node.
func (ss *shardSet) addAssigned(a *assignment, to member.ID) {
	for number, s := range ss.byNumber {
		if s == nil && a.homeOf(number) == to {
			ss.add(strconv.Itoa(number))
		}
	}
}

// occupancies yields the state of each known shard with its number, for the assignment.
func (ss *shardSet) occupancies(n *node) iter.Seq2[int, occupancy] {
	return func(yield func(int, occupancy) bool) {
		for number, s := range ss.byNumber {
			if s != nil && !yield(number, s.occupancy(n)) {
				return
			}
		}
	}
}

// areIdle reports whether this node has nothing of any shard.
func (ss *shardSet) areIdle() bool {
	return !slices.ContainsFunc(ss.sorted, func(s *shard) bool { return !s.isIdle() })
}

// anyWanted reports whether this node's region waits for a home.
func (ss *shardSet) anyWanted() bool {
	return slices.ContainsFunc(ss.sorted, func(s *shard) bool { return s.loc.isWanted })
}
