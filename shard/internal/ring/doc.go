// Package ring places the shards of one entity type without a coordinator, as a pure state machine.
//
// Each node that hosts the type holds a lease in the store. A node owns a shard while it holds the
// shard's lock, which is valid only as long as that node's lease. The leases and locks together are
// the ring's table. Every node reads the table, and computes from it which node should have each
// shard. That assignment is only advice, because nodes read at different times. The lock decides.
//
// A [Core] is the only authority of its node's region, which routes messages and hosts shards. It
// gives the region the same commands as a coordinator would. Package protocol describes them, and
// defines the terms epoch, tenure and backlog.
//
// # Where to read
//
// Start at [Core.Step]. The core dispatches each input to the parts that it concerns. A part owns its
// fields and timers, and never calls the core. These parts exist once:
//
//	lease.go       this node's lease, and what it publishes there, which metadata.go encodes
//	requests.go    the queue of requests to the store
//	table.go       the leases as last read
//	assignment.go  which node should have each shard, with preference.go while versions differ
//	modecheck.go   the check that no other node runs the type with a coordinator
//	agreement.go   whether this node's settings are the ring's
//
// node.go groups them, and has the view and the outbox. Each shard has its own state machine in
// shard.go, which combines three parts:
//
//	ownership.go   this node's lock, and what its region hosts
//	location.go    the latest known owner, and the nodes that wait to learn it
//	mover.go       the handoff from this node to another
//
// io.go has the inputs and outputs, and queries.go explains what each shard waits for.
//
// To follow a lease, read leaseGranted, loseLease and desiredLease in core.go, and lease.go.
//
// To follow a lock, read shard.go. There, acquire asks the store for it, and lockAcquired takes the
// answer. When the region has stopped the shard, stopped asks the store to release the lock, and
// lockReleased takes that answer. The lock's state is in ownership.go.
//
// To follow a move, read mover.go with package handoff, and then shard.go:
//
//  1. The owner sends BeginPeerHandOff to all nodes (mover.begin). Each passes it to its region as
//     BeginHandOff, and returns the acknowledgement (location.hearHandoff and shard.regionAcked).
//  2. The owner sends HandOff to its own region (mover.stopHost), which answers with ShardsStopped
//     (shard.stopped).
//  3. The owner releases the lock, and sends ShardsOffered to the successor (shard.lockReleased).
//  4. The successor acquires the lock (shard.offered), starts the shard, and sends ShardsHosted to all
//     nodes (shard.started).
//
// If the acknowledgements of step 1 time out, mover.giveUpOnAcks abandons the handoff, or forces it
// if this node is leaving or drained. Step 2 is never given up; mover.tick only reports it as slow.
//
// GetShardHomes from the region arrives at shard.requestHome, which asks the owner with LocateShards.
//
// # Guarantees
//
// The region hosts a shard only under a lock of the node's current lease. It is told to stop all its
// shards when that lease ends or can no longer be trusted, which is before another node can acquire
// their locks. A lock is released as soon as the region has stopped its shard, and not earlier. A
// handoff loses, repeats and reorders no message. Every wait has a time at which it is retried.
//
// A restored store can show an earlier owner, and grant an epoch for the second time. Regions ignore
// such an epoch. Its owner therefore releases the lock, and the shard is locked again until its epoch
// exceeds every one that a node has seen.
//
// # Order and concurrency
//
// The core is deterministic: time is an argument, and no output depends on map order. It belongs to
// one goroutine and never blocks. The shell is the code that runs it, and carries out its [Output].
//
// # Design decisions
//
//   - Weights count in thousandths, all arithmetic is on integers, and a hash of runner and group
//     breaks ties. The assignment depends on history, so a shard's home must be read from the
//     locks. Several joins in quick succession can move a shard more than once.
//   - An expired lease is never revived, because its runner may already have been told that it is
//     lost. Lock rows are kept when they are free, so the count in their epochs never restarts.
//   - A node loses its lease an eighth of Lease before the store expires it, and releases it no
//     earlier than that even if the store answers again. Its entities finish their current messages
//     in that time.
//   - The ring and the coordinator share one sequence of terms. Acquiring a lease in a ring that
//     has no live leases increases the term. A type can thus change its placement between two runs
//     of the cluster, and its epochs stay ordered.
//   - A node's rings share their requests. They renew and poll on one grid of times
//     (internal/basics/timing), and the SQL drivers combine the calls that arrive within 5 ms
//     (store/internal/ringcalls). Renewals, reads and other changes have separate queues, so on
//     PostgreSQL the changes occupy at most one of the two reserved connections. A batch has about
//     1,000 shards to change or 50,000 to read, and takes the newest calls, so that some finish in
//     time under overload.
//   - One ring's fault does not stop the others. On PostgreSQL a renewal locks only its lease's
//     row, and skips it if it is locked. A change that fails, or waits 100 ms for a lock, is taken
//     out of its batch. SQLite gives each change a savepoint.
//   - ShardsHosted names the latest handoff that had begun by then. If a later BeginPeerHandOff
//     overtakes it, it does not restore an old route.
//   - A node can release a lock without having hosted the shard, because it was leaving or never
//     learned that it had the lock. ShardsOffered therefore names the node that has the backlog. If
//     the shard had an owner, and the new one knows of none or only from the table, it waits an
//     eighth of Type.Retry for a ShardsOffered before it hosts.
//   - A node has one store request in flight at a time, so a new read shows all its locks. A lock
//     that the node did not know of came from an unanswered request, and is released without being
//     hosted.
//   - A node that takes over from a dead one announces its new shards to all members: with 1,000
//     nodes and 1,000 shards, that is a million entries in 1,000 messages.
package ring
