package manage

import (
	"context"
	"net/http"
	"slices"
	"strings"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/entities/shardhook"
	"github.com/troupe-go/troupe/shard"
	"github.com/troupe-go/troupe/workflow"
)

// types are the entity types of the node, and what can be done to all of them.
type types struct {
	regions func() []shard.Region
	drain   func(ctx context.Context, at troupe.ID, on bool) error
	drained func() bool
}

func typesOf(n *troupe.Node) types {
	return types{
		regions: func() []shard.Region { return shard.Regions(n) },
		drained: func() bool { return shardhook.Drained(n) },
		drain: func(ctx context.Context, at troupe.ID, on bool) error {
			if on {
				return shard.Drain(ctx, n, at)
			}
			return shard.Resume(ctx, n, at)
		},
	}
}

func (h *handler) region(typeName string) (shard.Region, error) {
	region, ok := regionNamed(h.types.regions(), typeName)
	if !ok {
		text := "Shard Region " + typeName + " is not started"
		if _, isWorkflow := regionNamed(h.types.regions(), workflow.TypePrefix+typeName); isWorkflow {
			text += "; the type of a workflow's runs is " + workflow.TypePrefix + typeName
		} else if h.hasBacklog(typeName) {
			text += ": this node has not joined that type. Its durable messages stay stored until a node does; if one has, ask that node"
		}
		return nil, withStatus(http.StatusNotFound, "%s", text)
	}
	return region, nil
}

// hasBacklog reports whether durable messages wait for a type, so that /why may have named it.
func (h *handler) hasBacklog(typeName string) bool {
	n, ok := h.node.(*troupe.Node)
	return ok && slices.ContainsFunc(deliver.Backlogs(n), func(b deliver.Backlog) bool { return b.Type == typeName && b.Pending > 0 })
}

// changeShard moves or releases a shard.
func (h *handler) changeShard(r *http.Request, typeName, name string) (any, error) {
	region, err := h.region(typeName)
	if err != nil {
		return nil, err
	}
	switch strings.ToLower(r.PostForm.Get("operation")) {
	case "move":
		to, ok := parseDestination(h.node, r.PostForm.Get("to"))
		if !ok {
			return nil, badRequest("to must be the address of a member, such as %s", uriOf(h.node)(h.node.View().Self.Address))
		}
		return messageBody{"Moving shard " + name + " of " + typeName + " to " + uriOf(h.node)(to)}, region.Move(r.Context(), name, to)
	case "release":
		return messageBody{"Releasing shard " + name + " of " + typeName}, region.Release(r.Context(), name)
	}
	return nil, notSupported("Move (with to=ADDRESS) or Release")
}

// parseDestination reads a node as [parseNode] does, and host:port besides.
func parseDestination(n namer, written string) (member.Address, bool) {
	if a, ok := parseNode(n, written); ok {
		return a, true
	}
	a, err := member.ParseAddress(written)
	return a, err == nil && !strings.Contains(written, "@")
}
