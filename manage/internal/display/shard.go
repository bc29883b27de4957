package display

import "github.com/troupe-go/troupe/shard"

// A Shard is one shard that a node hosts.
type Shard struct {
	ShardID     string `json:"shardId"`
	NumEntities int    `json:"numEntities"` // active now; idle ones may have been passivated
}

// ShardsOf converts the statistics of hosted shards to their JSON form. The result is never nil.
func ShardsOf(hosted []shard.ShardStat) []Shard {
	shards := make([]Shard, 0, len(hosted))
	for _, s := range hosted {
		shards = append(shards, Shard{ShardID: s.Shard, NumEntities: s.Entities})
	}
	return shards
}
