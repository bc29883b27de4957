// Package outcomes compares what callers are told with what their entities have applied, through
// the public API and in virtual time. TestOutcomes is a matrix of callers, operations and events.
// The other tests cover single inputs: a lost shard, and a ring with a slow database.
package outcomes
