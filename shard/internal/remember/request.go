package remember

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/troupe-go/troupe/internal/storage/paging"
	"github.com/troupe-go/troupe/internal/storage/shardlayout"
	life "github.com/troupe-go/troupe/shard/internal/entity"
	"github.com/troupe-go/troupe/shard/internal/fence"
	"github.com/troupe-go/troupe/shard/internal/shardid"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

func (a *Request) run(ctx context.Context, t *fence.Fence) (err error) {
	if err := t.Claim(ctx); err != nil {
		return err
	}
	if a.Write == nil {
		if err = listIfNegative(ctx, t.Store, t.Shard); err == nil {
			a.IDs, err = readIDs(ctx, t)
		}
		return err
	}
	at := store.Revision(a.Write.Revision)
	key := fmt.Sprintf(Prefix+"%02d", a.Write.Page)
	a.Revision, err = t.Store.Put(ctx, t.Ownership, key, at, a.Write.Value)
	if errors.Is(err, store.ErrConflict) { // not written by an owner: overwrite it
		var e driver.Entry
		if e, err = t.Store.Get(ctx, t.Shard, key); err == nil {
			a.Revision, err = t.Store.Put(ctx, t.Ownership, key, e.Revision, a.Write.Value)
		}
	}
	return t.Check(err)
}

// readIDs loads a shard's remembered IDs.
func readIDs(ctx context.Context, t *fence.Fence) (b life.Book, err error) {
	for after := Prefix; ; {
		entries, err := t.Store.List(ctx, t.Shard, after, life.Pages)
		if err != nil || len(entries) == 0 {
			return b, err
		}
		for _, e := range entries {
			if !strings.HasPrefix(e.Key, Prefix) {
				return b, nil
			}
			n, err := strconv.Atoi(e.Key[len(Prefix):])
			if err == nil {
				err = b.Load(n, uint64(e.Revision), e.Value)
			}
			if err != nil {
				return b, fmt.Errorf("remembered entities of shard %v, key %.80q: %w", t.Shard, e.Key, err)
			}
			after = e.Key
		}
	}
}

// With Remember, every shard from 0 up is allocated without waiting for a message. ShardOf may
// also return a negative number, as JavaHash does for one hash in 2^32. Allocating all of those
// would double the shards, so the ones in use are listed in the store, under this prefix.
const negativePrefix = "negative/"

// listIfNegative adds a shard to that list if its number is negative. It is idempotent.
func listIfNegative(ctx context.Context, in driver.State, s driver.Shard) error {
	if !strings.HasPrefix(s.ID, "-") {
		return nil
	}
	_, err := in.Put(ctx, shardlayout.Metadata(driver.TypeID{Cluster: s.Cluster, Type: s.Type}), negativePrefix+s.ID, 0, nil)
	return err
}

// negativeShards reads the list from a type's metadata shard.
func negativeShards(ctx context.Context, in driver.State, meta driver.Shard, shards int) (numbers []int, err error) {
	for e, err := range paging.Entries(ctx, in, meta) {
		if err != nil {
			return numbers, err
		}
		if n, ok := shardid.Parse(strings.TrimPrefix(e.Key, negativePrefix), shards); ok {
			numbers = append(numbers, n)
		}
	}
	return numbers, nil
}

// Prefix begins the store keys of a shard's remembered IDs.
const Prefix = "remembered/"

// A Request reads all remembered IDs of a shard, or writes one page of them.
type Request struct {
	Fence    *fence.Fence
	Write    *life.Write    // nil for a read
	IDs      life.Book      // the result of a read
	Revision store.Revision // the result of a write
}
