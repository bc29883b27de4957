package manage

import (
	"github.com/troupe-go/troupe/internal/basics/sorting"
	"github.com/troupe-go/troupe/shard"
)

// shardTypesJSON names the entity types that were joined on one node.
type shardTypesJSON struct {
	EntityTypeKeys []string `json:"entityTypeKeys"` // sorted
}

// shardsJSON is one node's part in one entity type.
type shardsJSON struct {
	// Regions lists the shards that live on this node, not regions: the name is
	// what tools look for. A proxy's list is empty.
	Regions []Shard `json:"regions"`
}

// Shard is one shard that lives on this node.
type Shard struct {
	ShardID     string `json:"shardId"`
	NumEntities int    `json:"numEntities"` // active now; idle ones may have been passivated
}

// shardTypesOf builds the response from the regions of a node ([shard.Regions]).
func shardTypesOf(regions []shard.Region) shardTypesJSON {
	doc := shardTypesJSON{EntityTypeKeys: make([]string, 0, len(regions))}
	for _, r := range regions {
		doc.EntityTypeKeys = append(doc.EntityTypeKeys, r.TypeName())
	}
	sorting.Ascending(doc.EntityTypeKeys)
	return doc
}

// shardsJSONOf builds the response of one type; ok is false when it was not joined here.
func shardsJSONOf(regions []shard.Region, typeName string) (doc shardsJSON, ok bool) {
	region, ok := regionNamed(regions, typeName)
	if !ok {
		return shardsJSON{}, false
	}
	return shardsJSON{Regions: shardsOf(region.Hosted())}, true
}
