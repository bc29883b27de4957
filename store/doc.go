// Package store (mostly for authors of stores) defines the database that the nodes of a cluster share. It holds
// the entities' state and messages, and the records by which nodes find each other and own shards.
//
// # Choosing a store
//
// Open a store, set it as troupe.Config.Store, and close it after the node has stopped. Package app does that
// for the flag -store. A store's options, such as its schema, timeouts and connections, are in its own package's Config:
//
//   - [github.com/troupe-go/troupe/store/postgres] is for nodes on several machines, and has every feature.
//   - [github.com/troupe-go/troupe/store/sqlite] is for nodes on one machine.
//   - [github.com/troupe-go/troupe/store/cassandra] is for data that outgrows one server.
//   - [NewMemory] is for tests, and keeps nothing.
//
// From this package, an application may need the errors, and [NewLease] for a lock across the cluster.
//
// # Writing or wrapping a store
//
// A store implements all of [Store], or embeds a built-in one. Troupe finds the optional interfaces
// by a type assertion, so a wrapper must pass on those that its underlying store has: [Arbiter],
// [BacklogCounter], [Confirmer], [Cutter], [Diagnoser], [FeedLocator], [Isolator], [Relay],
// [Vacuumed] and [Witness]. The Check functions validate arguments, and package storetest has the
// conformance suite.
//
// # Time
//
// Only the database's clock decides expiry. Drivers return remaining durations, which [Lease] and
// [Seating] count on the monotonic clock from when the request was sent. Wall clocks are never
// compared.
//
// # Fencing
//
// An [Epoch] is a fencing token. The database keeps the highest one of each shard and refuses, in
// the writing transaction, any write with an older one. A key's [Revision] protects against
// duplicate or late writes of the same owner.
//
// # Outcomes
//
// A nil error means done. A refusal ([ErrHeld], [ErrLeaseLost], [ErrRunnerGone], [ErrOtherCluster],
// [ErrStaleEpoch], [ErrConflict], [ErrBadArgument]) means not done. Any other error is an
// [ErrUnknown]: the call may have taken effect, or still may. All methods but RaiseTerm are
// idempotent. They are safe for concurrent use and return soon after their context ends.
package store
