package fence

import (
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/troupe-go/troupe/placement"
	"github.com/troupe-go/troupe/shard/internal/shardid"
	"github.com/troupe-go/troupe/store/driver"
)

// escapeID keeps an id apart from the key behind it.
var EscapeID = strings.NewReplacer("%", "%25", "/", "%2F")

var unescapeID = strings.NewReplacer("%25", "%", "%2F", "/")

// entityOfKey returns the entity ID in a store key, unless the key is hashed or not an entity's.
func entityOfKey(key string) (id string, ok bool) {
	rest, isState := strings.CutPrefix(key, StatePrefix)
	id, _, ok = strings.Cut(rest, "/")
	return unescapeID.Replace(id), ok && isState
}

// A sample lists entities and the shards in which their state was found.
type sample []storedEntity

type storedEntity struct {
	id    string
	shard int
}

func (e storedEntity) fits(f placement.ShardFunc, shards int) bool {
	n, err := shardid.Of(f, e.id, shards)
	return err == nil && n == e.shard
}

// misplaced returns the entities that f puts in another shard.
func (s sample) misplaced(f placement.ShardFunc, shards int) sample {
	return slices.DeleteFunc(slices.Clone(s), func(e storedEntity) bool { return e.fits(f, shards) })
}

// count returns a shard count with which f puts every entity where it was found. It tries the
// preferred one, then the defaults, then all in ascending order.
func (s sample) count(f placement.ShardFunc, preferred int) (int, bool) {
	fits := func(n int) bool {
		return !slices.ContainsFunc(s, func(e storedEntity) bool { return e.shard >= n || !e.fits(f, n) })
	}
	for _, n := range []int{preferred, shardid.DefaultShards, shardid.DefaultRingShards} {
		if fits(n) {
			return n, true
		}
	}
	for n := 1; n <= shardid.MaxShards; n++ {
		if fits(n) {
			return n, true
		}
	}
	return 0, false
}

// sampleState reads some of a type's state keys from each shard.
func sampleState(ctx context.Context, in driver.State, r driver.TypeID) (found sample, err error) {
	keys, err := in.SampleKeys(ctx, r, StatePrefix)
	for _, k := range keys {
		id, ok := entityOfKey(k.Key)
		if n, err := strconv.Atoi(k.Shard); ok && err == nil {
			found = append(found, storedEntity{id, n})
		}
	}
	return found, err
}

// StatePrefix begins the store keys of entities' state.
const StatePrefix = "state/"
