package placement

import (
	"cmp"
	"strconv"

	"github.com/troupe-go/troupe/internal/basics/member"
)

// DefaultGroup is the shard group of types and runners that name none.
const DefaultGroup = "default"

// A Group is a set of shards that lives on the runners which serve it: types of
// one group share the places of their shards, types of different groups can
// have machines of their own.
type Group struct {
	// Name of the group; default [DefaultGroup].
	Name string
	// Shards is their number, the same for all time and on all nodes. Shards
	// are counted from 0.
	Shards int
}

func (g Group) name() string { return cmp.Or(g.Name, DefaultGroup) }

// homeless are the shards without a home each.
func (g Group) homeless() []member.Address { return make([]member.Address, max(0, g.Shards)) }

// A groupShard is one shard of a group. Its text is the key under which the
// shard is locked: it depends on nothing but the two fields, so nodes that serve
// different groups agree on it, and no two shards have the same one.
type groupShard struct {
	Group  string // default [DefaultGroup]
	Number int    // from 0
}

// String returns GROUP:N, with N counted from 1 as in Effect Cluster.
func (s groupShard) String() string {
	return cmp.Or(s.Group, DefaultGroup) + ":" + strconv.Itoa(s.Number+1)
}
