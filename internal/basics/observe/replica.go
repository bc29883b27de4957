package observe

import (
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
)

// A Replica describes a node's copy of the replicated data.
type Replica interface {
	// Stats returns the node's statistics.
	Stats() ReplicaStats
	// Keys returns up to limit of the node's keys that sort after the given name, in order. Each call
	// examines all keys.
	Keys(after string, limit int) []ReplicaKey
	// Waits describes up to 20 calls that have been waiting for other nodes or the store for 100 ms or more.
	Waits() []member.Wait
}

// ReplicaStats summarizes a node's replicated data.
type ReplicaStats struct {
	Keys    int               // including tombstones, and expired keys that are not yet removed
	Bytes   int64             // their encoded size
	Waiting int               // calls that are waiting for other nodes
	Drops   map[string]uint64 // discarded messages and records by reason
}

// A ReplicaKey describes a node's copy of a key.
type ReplicaKey struct {
	Name    string    `json:"key"`
	Type    string    `json:"type"`
	Bytes   int       `json:"bytes"`
	Durable bool      `json:"durable,omitempty"`
	Deleted bool      `json:"deleted,omitempty"`
	Expires time.Time `json:"expires,omitzero"`
}

// Replica returns the node's replica. It is empty if the node holds no replicated data.
func (c *Components) Replica() Replica {
	if sources := c.Replicas.Sources(); len(sources) > 0 {
		return sources[0]
	}
	return emptyReplica{}
}

type emptyReplica struct{}

func (emptyReplica) Stats() ReplicaStats           { return ReplicaStats{} }
func (emptyReplica) Keys(string, int) []ReplicaKey { return nil }
func (emptyReplica) Waits() []member.Wait          { return nil }
