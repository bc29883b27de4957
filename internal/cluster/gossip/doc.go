// Package gossip is the membership protocol of one node, as a pure state machine. It tracks which
// nodes are members, in which status, which of them reach each other, and whether all agree.
//
// Members replicate an immutable [State] with a vector clock by push-pull gossip. Concurrent versions
// are merged. A version has converged when all reachable members have seen it. Only then does the
// leader, which is the first reachable member in address order, advance members to their next status.
// The failure detector marks members as unreachable, but never downs one: package membership does.
//
// # Where to read
//
// Start at [Machine.Step]. The machine holds the current state, and dispatches each input to the part
// that it concerns. A part owns its fields and timers, takes the time and the state as arguments, and
// never calls the machine. Packets go to an outbox, which no part reads. In the order of a member's life:
//
//	contacts.go      the seeds, their answers, and the vote on which node bootstraps a cluster
//	joiner.go        the joining node's side of the handshake
//	admission.go     the member's side of the handshake (pure functions)
//	disseminator.go  gossip rounds, and the immediate sends that speed up a leave or a crash
//	incoming.go      validation of messages, and the choice between two versions (pure functions)
//	heartbeats.go    the failure detector
//	leader.go        the leader's actions and other changes of status (pure functions)
//	ownexit.go       when this node stops
//	departures.go    whether another member exited, crashed or was downed
//
// The replicated data is in state.go, clock.go, table.go and merge.go, and its wire format in
// message.go and packed.go. Convergence and the leader are derived from it in perspective.go, and
// events in diff.go.
//
// # Guarantees
//
// A member's status never goes back, and a removed incarnation never returns. A restarted process is
// a new member, which replaces its predecessor at once, even while others are unreachable. An address
// has at most one member, and an incarnation never gives way to an earlier one. Subscribers learn of
// an incarnation's removal before they learn of its successor. Nodes with the same version have the
// same members. A node that was removed, or that no member knows, is informed and stops.
//
// # Order and concurrency
//
// The machine is deterministic: time and randomness are arguments, and no output depends on map order.
// It belongs to one goroutine and never blocks. Its outputs are immutable and may be shared. Invalid
// messages are counted by [Reason] and ignored. Step panics only if it breaks one of its own invariants.
//
// # Joins
//
//   - A member that is not established answers a successor with a refusal that also keeps it from
//     bootstrapping. If it knows no other member that is Up, it starts over, or stops if it has
//     been Up itself.
//   - The admitter sends each join to the members that can be the joiner's witnesses, and those
//     answer a ping that has overtaken the news. So a joiner can be evicted after a few round
//     trips. Each cluster ID has its own liveness leases, because a joiner may start over in
//     another.
//   - A joining member that starts over keeps its state and its view, but does not gossip. If it
//     returns to the same cluster, it merges the two states, because others may have seen its
//     versions. In another cluster, the members that it has lost get no tombstone and no
//     quarantine, since they may be healthy or may follow it. For the same reason, its replicated
//     data does not prune the other joiners.
//   - A crashed seed stays a member for many seconds. So every member invites a seed whose link has
//     broken, and the leader also those that are missing or unreachable.
//   - Each node connects to itself every 5 s, and /why reports if its listener was reachable and
//     now refuses.
package gossip
