package shard

import (
	"errors"
	"fmt"

	"github.com/troupe-go/troupe/shard/internal/replicated"
	"github.com/troupe-go/troupe/store/driver"
)

// maxReplicatedShards keeps a type's allocations within one replicated value.
const maxReplicatedShards = 8192

// replication is a type's replicated data. It is zero unless Type.Replicated is set.
type replication struct {
	allocations replicated.Allocations
	remembered  *replicated.State // nil if the node has a store
}

func openReplication(n node, t config) (r replication, err error) {
	if !t.Replicated {
		return r, nil
	}
	if t.Ring != nil {
		return r, errors.New("invalid declaration: Replicated applies to the coordinator and cannot be combined with a Ring")
	}
	if limit := min(maxReplicatedShards, n.MaxPayload()/400); t.Shards > limit {
		return r, fmt.Errorf("invalid declaration: Replicated allows %d shards, not %d", limit, t.Shards)
	}
	r.allocations, r.remembered, err = replicated.Open(n.(clusterNode).Node, t.Name, t.division())
	if !t.Remember || n.Store() != nil {
		r.remembered = nil
	}
	return r, err
}

// rememberIn returns where remembered entities are kept, and the size limit of a page there.
func (r replication) rememberIn(n node) (in driver.State, pageLimit int) {
	if r.remembered != nil {
		return r.remembered, r.remembered.MaxValue()
	}
	return n.Store(), driver.MaxValue
}
