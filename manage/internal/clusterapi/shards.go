package clusterapi

import (
	"net/http"
	"slices"
	"strings"

	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/internal/basics/sorting"
	"github.com/troupe-go/troupe/manage/internal/display"
	"github.com/troupe-go/troupe/manage/internal/report"
	"github.com/troupe-go/troupe/manage/internal/web"
	"github.com/troupe-go/troupe/shard"
	"github.com/troupe-go/troupe/workflow"
)

// shardTypesJSON names the entity types that were joined on one node.
type shardTypesJSON struct {
	EntityTypeKeys []string `json:"entityTypeKeys"` // sorted
}

// shardsJSON is one node's part in one entity type.
type shardsJSON struct {
	// Regions lists the shards that live on this node, not regions: the name is
	// what tools look for. A proxy's list is empty.
	Regions []display.Shard `json:"regions"`
}

// shardTypesOf returns the response to GET /cluster/shards.
func shardTypesOf(regions []shard.Region) shardTypesJSON {
	doc := shardTypesJSON{EntityTypeKeys: make([]string, 0, len(regions))}
	for _, r := range regions {
		doc.EntityTypeKeys = append(doc.EntityTypeKeys, r.TypeName())
	}
	sorting.Ascending(doc.EntityTypeKeys)
	return doc
}

// ShardTypes returns the entity types that this node has joined.
func (a *API) ShardTypes(*http.Request) (any, error) { return shardTypesOf(a.Types.Regions()), nil }

// Shards returns this node's shards of the type in the path. Tools compare the text of its error, so it
// adds none of the explanations of [API.Region].
func (a *API) Shards(r *http.Request) (any, error) {
	name := web.Wildcard(r, "type")
	region, ok := report.RegionNamed(a.Types.Regions(), name)
	if !ok {
		return nil, web.WithStatus(http.StatusNotFound, "Shard Region %s is not started", name)
	}
	return shardsJSON{Regions: display.ShardsOf(region.Hosted())}, nil
}

// Region returns the region of an entity type. For an unknown type, its error explains the two
// common reasons: the name of a workflow, and a type that /why lists for its waiting messages.
func (a *API) Region(typeName string) (shard.Region, error) {
	region, ok := report.RegionNamed(a.Types.Regions(), typeName)
	if !ok {
		text := "Shard Region " + typeName + " is not started"
		if _, isWorkflow := report.RegionNamed(a.Types.Regions(), workflow.TypePrefix+typeName); isWorkflow {
			text += "; the type of a workflow's runs is " + workflow.TypePrefix + typeName
		} else if a.hasBacklog(typeName) {
			text += ": this node has not joined that type. Its durable messages stay stored until a node does; if one has, ask that node"
		}
		return nil, web.WithStatus(http.StatusNotFound, "%s", text)
	}
	return region, nil
}

// hasBacklog reports whether durable messages wait for a type, so that /why may have named it.
func (a *API) hasBacklog(typeName string) bool {
	return a.Full != nil && slices.ContainsFunc(deliver.Backlogs(a.Full), func(b deliver.Backlog) bool { return b.Type == typeName && b.Pending > 0 })
}

// ChangeShard moves or releases the shard in the path.
func (a *API) ChangeShard(r *http.Request) (any, error) {
	typeName, name := web.Wildcard(r, "type"), web.Wildcard(r, "shard")
	region, err := a.Region(typeName)
	if err != nil {
		return nil, err
	}
	switch strings.ToLower(r.PostForm.Get("operation")) {
	case "move":
		to, ok := parseDestination(a.Node, r.PostForm.Get("to"))
		if !ok {
			return nil, web.BadRequest("to must be the address of a member, such as %s", display.URIOf(a.Node)(a.Node.View().Self.Address))
		}
		return web.Message("Moving shard " + name + " of " + typeName + " to " + display.URIOf(a.Node)(to)), region.Move(r.Context(), name, to)
	case "release":
		return web.Message("Releasing shard " + name + " of " + typeName), region.Release(r.Context(), name)
	}
	return nil, web.NotSupported("Move (with to=ADDRESS) or Release")
}
