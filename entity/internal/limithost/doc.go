// Package limithost runs the arbiter of a limit, which is the pure core in package limit, inside an
// entity. The cluster so has one arbiter for each limit, and a move or a crash recovers it like any
// entity.
//
// # Terms
//
//   - A client is the runner of one kind of task or workflow on one node. It reports what it holds
//     and wants, and the answer grants permits.
//   - The declared numbers come from the program. The overrides are the changes that operators or
//     the application have stored. The policy is both together.
//
// A limit has two entities in one shard. That of the permits runs the arbiter. That of the
// overrides stores only those, so that the frequent commits of the first do not rewrite them. A
// change is first stored in the second, and then applied to the first by its version.
//
// The package has no mutex. The arbiter belongs to its entity, and the two fields of a host that
// can change are atomic.
package limithost
