package report

import (
	"slices"
	"sync"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/workflow"
)

// Retired has the workflows that a node has joined although no member declares them, so that their
// stored runs can be read, terminated and deleted. A node keeps them until it stops.
type Retired struct {
	node *troupe.Node

	mu    sync.Mutex
	names []string
}

// Names returns the names of the retired workflows.
func (r *Retired) Names() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.names)
}

// joinHere joins a workflow as retired, unless this node has it already. The lock keeps Names from
// missing a workflow that is joined.
func (r *Retired) joinHere(name string, shards int) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if ManagerOf(r.node, workflow.TypePrefix+name) != nil {
		return nil
	}
	if _, err := workflow.JoinRetired(r.node, name, entity.Sharding{Shards: shards}); err != nil {
		return err
	}
	r.names = append(r.names, name)
	r.node.Log().Info("joined a workflow that no member declares; its runs are not executed", "workflow", name, "shards", shards)
	return nil
}
