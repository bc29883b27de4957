package driver

import "context"

// An Owner is a node's handle on an [Ownership] that it holds. It is safe for concurrent use.
type Owner interface {
	// Owned returns the shard and the fencing epoch.
	Owned() Ownership
	// Claim calls [State.Claim] unless that was already done. Call it before reading.
	Claim(ctx context.Context) error
	// Check returns err, the result of a write. store.ErrStaleEpoch makes the node give the shard up.
	Check(err error) error
}
