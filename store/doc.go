// Package store defines the database that the nodes of a cluster share. It holds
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
// To write or wrap a store, see [github.com/troupe-go/troupe/store/driver].
//
// # Outcomes
//
// [ErrUnknown] means that a call may have taken effect, or still may. Each other error of this package
// means that it has not.
package store
