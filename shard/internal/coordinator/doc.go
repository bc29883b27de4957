// Package coordinator decides where the shards of one entity type live, as a pure state machine.
//
// Every node has a [Core]. It acts as the coordinator only while its node is the oldest Up member with
// the type's role, in the view that the node's [Election] provides. A coordinator inherits no state. It
// takes a new term, which is a number above that of every earlier coordinator, and asks each node's
// region which shards it hosts. That is called recovery. Package protocol describes the messages, and
// defines the terms epoch, tenure and backlog.
//
// # Where to read
//
// Start at [Core.Step]. The core decides whether this node leads, and passes the other inputs to the
// current term, in term.go. A part owns its fields and timers, and never calls the core or the term.
// These parts outlast a term:
//
//	candidacy.go    whether this node leads, and with which term
//	members.go      the view, and the removed members that may still be running
//	election.go     which members may lead at all, with eligibility.go, admission.go and presence.go
//
// These parts start empty in each term:
//
//	regions.go      each member's registration, and the end of recovery
//	allocations.go  each shard's home, epoch and phase, on top of state.go
//	mover.go        the handoffs
//	pins.go         operators' pins, and their way to the regions and the store
//	balancer.go     the calls of the strategy, for a new home and for a rebalance
//	replication.go  the record of allocations in replicated data
//
// io.go has the inputs and outputs, and queries.go explains what each shard waits for.
//
// Pekko's messages are handled in these places:
//
//	Register          Claim and Report   regions.claim, term.reported
//	GetShardHome      GetShardHomes      term.requestHome, which calls term.place
//	HostShard         HostShards         term.sendHostCommand
//	ShardStarted      ShardsStarted      term.started
//	BeginHandOff      BeginHandOff       mover.begin
//	BeginHandOffAck   BeginHandOffAck    mover.acked
//	HandOff           HandOff            mover.stopHost
//	ShardStopped      ShardsStopped      mover.stopped, after which term.place finds the next home
//
// To see how a new coordinator learns the homes, read regions.claim, which asks each region for its
// report, and term.adoptReport, which takes the shards from it. Once regions.completeRecovery has ended
// the recovery, the shards that no region has reported can be placed.
//
// To follow a handoff, read mover.go, package handoff, and shard.go in package region. If the
// acknowledgements time out, mover.giveUpOnAcks abandons the handoff, or forces it if the host cannot
// keep the shard. The wait for the host's stop is never given up; mover.tick only reports it as slow.
//
// # Guarantees
//
// These hold with any number of simultaneous coordinators. A shard gets a new home only after its last
// owner has confirmed that it has stopped, or was removed and has had time to notice that. Each owner
// has a higher epoch than the previous one.
//
// # Order and concurrency
//
// The core is deterministic: time is an argument, and no output depends on map order. It belongs to
// one goroutine and never blocks. The shell is the code that runs it, and carries out its [Output].
//
// # Design decisions
//
//   - A rolling deployment adds a type to the youngest members first. If the oldest member had to
//     coordinate it, the type would be unavailable until the deployment ends.
//   - A node that joins the type first asks the younger members for their declaration and the
//     highest term. Until all have answered or been removed, it does not coordinate or take a ring
//     lease, and the present coordinator goes on. Without a store, a term is lost with the last
//     host that knew it, so later epochs can be lower, as after a full restart.
//   - An unreachable member blocks the allocation of unclaimed shards and the registration of
//     regions until it returns or is removed.
//   - Every node keeps one entry for each shard that was ever pinned. A cluster that restarts a
//     host every few seconds stays unbalanced for up to RollOut.
//
// There are other designs. A singleton with replicated state needs more messages and more waiting,
// and its state does not survive a full stop either. Consensus would need a majority for each
// allocation, in a cluster that is meant to grow and shrink. Waiting for the store without a limit
// would stop allocation for the whole outage. Waiting out a margin does not help, because no node
// is left that could report the lost term. Publishing each member's types in gossip makes the
// membership grow with the types, and needs convergence, which an unreachable member prevents.
package coordinator
