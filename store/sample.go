package store

import "context"

// A ShardKey is a key of [State] and the ID of the shard that holds it.
type ShardKey struct{ Shard, Key string }

// Limits of [Sampler.SampleKeys].
const (
	SamplePerShard = 8
	MaxSample      = 4000
)

// A Sampler is a [Store] that can read keys across shards in one call. Package shard uses it to
// infer the shard count of state that was stored without one. The interface is optional: without
// it, shards are listed one by one.
type Sampler interface {
	// SampleKeys returns the first [SamplePerShard] keys greater than after from each shard of an
	// entity type, up to [MaxSample] in all, in no particular order.
	SampleKeys(ctx context.Context, r Ring, after string) ([]ShardKey, error)
}
