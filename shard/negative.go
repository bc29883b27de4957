package shard

import (
	"context"
	"strings"

	"github.com/troupe-go/troupe/store"
)

// With Remember, every shard from 0 up is allocated without waiting for a message. ShardOf may
// also return a negative number, as JavaHash does for one hash in 2^32. Allocating all of those
// would double the shards, so the ones in use are listed in the store, under this prefix.
const negativePrefix = "negative/"

// listIfNegative adds a shard to that list if its number is negative. It is idempotent.
func listIfNegative(ctx context.Context, in store.State, s store.Shard) error {
	if !strings.HasPrefix(s.ID, "-") {
		return nil
	}
	_, err := in.Put(ctx, metadata(store.Ring{Cluster: s.Cluster, Type: s.Type}), negativePrefix+s.ID, 0, nil)
	return err
}

// negativeShards reads the list from a type's metadata shard.
func negativeShards(ctx context.Context, in store.State, meta store.Shard, shards int) (numbers []int, err error) {
	for e, err := range store.Entries(ctx, in, meta) {
		if err != nil {
			return numbers, err
		}
		if n, ok := shardNumber(strings.TrimPrefix(e.Key, negativePrefix), shards); ok {
			numbers = append(numbers, n)
		}
	}
	return numbers, nil
}
