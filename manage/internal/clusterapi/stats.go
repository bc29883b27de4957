package clusterapi

import (
	"net/http"

	"github.com/troupe-go/troupe/manage/internal/display"
	"github.com/troupe-go/troupe/manage/internal/web"
	"github.com/troupe-go/troupe/shard"
)

// clusterShardsJSON is one entity type in the whole cluster.
type clusterShardsJSON struct {
	Regions       map[string]nodeShardsJSON `json:"regions"` // of the nodes that host, by address
	TotalEntities int                       `json:"totalEntities"`
	TotalShards   int                       `json:"totalShards"`
	// Unanswered has the error of each member that has not answered. Its shards are not counted.
	Unanswered map[string]string `json:"unanswered,omitempty"`
}

// nodeShardsJSON is what one node hosts of a type.
type nodeShardsJSON struct {
	Shards []display.Shard `json:"shards"`
	Failed []string        `json:"failed"` // tools expect it; it is always empty, because a node reports all its shards or none
}

// clusterShardsOf converts the answers of a type's regions. It leaves out proxies, which host
// nothing.
func clusterShardsOf(n display.Namer, stats shard.ClusterStats) clusterShardsJSON {
	uri := display.URIOf(n)
	doc := clusterShardsJSON{Regions: map[string]nodeShardsJSON{}}
	for _, r := range stats.Regions {
		if !r.Hosts {
			continue
		}
		doc.Regions[uri(r.Node.Address)] = nodeShardsJSON{Shards: display.ShardsOf(r.Shards), Failed: []string{}}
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

// ShardStats asks all members for their shards of the type in the path.
func (a *API) ShardStats(r *http.Request) (any, error) {
	region, err := a.Region(web.Wildcard(r, "type"))
	if err != nil {
		return nil, err
	}
	return clusterShardsOf(a.Node, region.ClusterStats(r.Context())), nil
}
