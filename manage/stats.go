package manage

import (
	"net/http"
	"slices"

	"github.com/troupe-go/troupe/shard"
)

// clusterShardsJSON is one entity type in the whole cluster.
type clusterShardsJSON struct {
	Regions       map[string]nodeShardsJSON `json:"regions"` // of the nodes that host, by address
	TotalEntities int                       `json:"totalEntities"`
	TotalShards   int                       `json:"totalShards"`
	// Unanswered are the members that gave no answer, and why: what they host is not
	// counted. Absent when all have answered.
	Unanswered map[string]string `json:"unanswered,omitempty"`
}

// nodeShardsJSON is what one node hosts of a type.
type nodeShardsJSON struct {
	Shards []Shard  `json:"shards"`
	Failed []string `json:"failed"` // for tools that read it: always empty, a node knows all its shards or gives no answer
}

// clusterShardsOf builds the response.
func clusterShardsOf(n namer, stats shard.ClusterStats) clusterShardsJSON {
	uri := uriOf(n)
	doc := clusterShardsJSON{Regions: map[string]nodeShardsJSON{}}
	for _, r := range stats.Regions {
		if !r.Hosts {
			continue
		}
		doc.Regions[uri(r.Node.Address)] = nodeShardsJSON{Shards: shardsOf(r.Shards), Failed: []string{}}
		doc.TotalShards += len(r.Shards)
		doc.TotalEntities += r.Entities()
	}
	for _, s := range stats.Silent {
		if doc.Unanswered == nil {
			doc.Unanswered = map[string]string{}
		}
		doc.Unanswered[uri(s.Node.Address)] = s.Err.Error()
	}
	return doc
}

func shardsOf(hosted []shard.ShardStat) []Shard {
	shards := make([]Shard, 0, len(hosted))
	for _, s := range hosted {
		shards = append(shards, Shard{ShardID: s.Shard, NumEntities: s.Entities})
	}
	return shards
}

func regionNamed(regions []shard.Region, name string) (shard.Region, bool) {
	i := slices.IndexFunc(regions, func(r shard.Region) bool { return r.TypeName() == name })
	if i < 0 {
		return nil, false
	}
	return regions[i], true
}

func (h *handler) shardStats(r *http.Request, typeName string) (any, error) {
	region, err := h.region(typeName)
	if err != nil {
		return nil, err
	}
	return clusterShardsOf(h.node, region.ClusterStats(r.Context())), nil
}
