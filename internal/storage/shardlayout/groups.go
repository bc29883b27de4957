package shardlayout

import "github.com/troupe-go/troupe/placement"

// GroupFunc returns the shard function that the groups of a [placement.Together] require, or nil if a
// strategy has no groups. Stored data depends on that function, so it must never change.
func GroupFunc(strategy placement.Strategy) placement.ShardFunc {
	switch s := strategy.(type) {
	case *placement.Together:
		return GroupFunc(*s)
	case *placement.External:
		return GroupFunc(s.Otherwise)
	case placement.External:
		return GroupFunc(s.Otherwise)
	case placement.Together:
		if s.Group != nil {
			// Layouts are compared on sample IDs, and Group may return all of those unchanged. Adding 1 makes
			// the result differ from each built-in function even then, so that adding groups is detected.
			return func(id string, shards int) int { return (placement.Murmur2(s.Group(id), shards) + 1) % shards }
		}
	}
	return nil
}
