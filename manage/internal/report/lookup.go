package report

import (
	"slices"
	"strings"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/operations/console"
	"github.com/troupe-go/troupe/shard"
	"github.com/troupe-go/troupe/workflow"
)

// ManagerOf returns the joined workflow whose runs have an entity type, or nil.
func ManagerOf(n *troupe.Node, typ string) *workflow.Manager {
	for _, m := range workflow.Managers(n) {
		if workflow.TypePrefix+m.Name() == typ {
			return m
		}
	}
	return nil
}

// RegionNamed finds the region of an entity type.
func RegionNamed(regions []shard.Region, name string) (shard.Region, bool) {
	i := slices.IndexFunc(regions, func(r shard.Region) bool { return r.TypeName() == name })
	if i < 0 {
		return nil, false
	}
	return regions[i], true
}

// ownTypes begin the names of Troupe's own entity types.
var ownTypes = []string{workflow.TypePrefix, "task.", "limit.", "stream.", "troupe."}

// IsOwnType reports whether an entity type is one of Troupe's own, whose states an operator must
// not edit.
func IsOwnType(name string) bool {
	return slices.ContainsFunc(ownTypes, func(prefix string) bool { return strings.HasPrefix(name, prefix) })
}

// repairableTypes returns the names of the application's durable types that a node has joined.
func repairableTypes(n *troupe.Node) (names []string) {
	for _, region := range shard.Regions(n) {
		name := region.TypeName()
		if typ := console.Find(n.Component, name); typ != nil && typ.Repairer != nil && !IsOwnType(name) {
			names = append(names, name)
		}
	}
	return names
}
