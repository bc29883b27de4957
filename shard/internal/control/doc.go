// Package control runs the event loop that steps one entity type's protocol cores on a node.
//
// # The cost of the control loop
//
// A control message costs the same for any number of shards. The region and the coordinator keep a
// work list of the shards that may be waiting, and their timers visit only those. A view makes a
// region visit all shards only if a node has crashed or a route's home is gone. Routes are
// confirmed by home, so a round skips the homes at which nothing has changed. The periodic checks
// for overdue waits and for unacknowledged messages still visit each shard of a type that is in
// use.
package control
