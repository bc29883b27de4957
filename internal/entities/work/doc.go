// Package work runs slow work beside the durable entities of one type.
//
// An entity with work to do has a marker: a reminder that is due at [Marker]. It sets and cancels
// the marker in commits that it makes anyway. A [Runner] finds the markers of its node's entities
// when shards arrive or members leave, so work resumes without traffic.
//
// A [Run] is not tied to its entity's shard. It claims the work by calling the entity, which stores
// the run's [Claim] and refuses the result of any other. So a shard can move, or its entity be
// passivated, while the work goes on.
//
// # Design decisions
//
//   - Requests and results are durable messages whose method has a prefix with a colon, which no
//     declared name can have. Any node may give a request up, so the failure is not sent at that
//     point: nodes look for requests among the dead letters, store the failure and delete the dead
//     letter. The caller drops a second result.
//   - The last node of a cluster has no entity left to report to when it leaves, so it adds its UID
//     to a short list in the store, which tells its restart from a crash.
package work
