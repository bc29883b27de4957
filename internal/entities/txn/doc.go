// Package txn runs the transactions of package entity. Locks are only in memory. The initiator
// collects the writes of all participants, and the store commits them together; see "Locks in
// memory, and one commit" in docs/design/transactions.md.
//
// # Locks
//
//   - On a driver.Arbiter, all entities of a transaction race for one shared marker. It says that
//     the transaction was committed, was aborted, or has stored only the initiator's rejection. A
//     reader with a lock still has its sequence number checked, because a restart can lose that
//     lock within one epoch. A marker is kept for an hour. On other stores, each entity has its
//     own.
//   - While it holds a lock, only a senior waits behind a request with another order, so a
//     disagreement closes no cycle.
//   - A request that is out of order may wait if all holders are committing and no conflicting
//     request is ahead of it. Those holders ask for no further lock, so the wait closes no cycle.
//     No frame announces a commit: a node knows only of the executions that it has initiated, and
//     of those whose outcome has arrived.
//   - A node's locks are in 64 partitions by key, each with its own mutex. go test -run '^$' -bench
//     Mutexes measures the share of a transaction's CPU time for which each is held.
//   - A request that has given way to plain calls for half a second waits anyway. Otherwise an
//     entity that is always calling others would never be locked.
//   - A shard's handoff waits for a lock as it would for a running method. If a method that is
//     calling other entities holds up the handoff, the old host keeps granting locks, so that those
//     calls can finish.
//
// # Chains
//
//   - The store checks Find against the state before a commit. A chain therefore ends before an
//     execution whose page an earlier one in the same commit may have changed.
//   - After a failed commit, its entities' next transactions commit by themselves, so that one bad
//     write cannot keep failing chains.
//
// # Optimistic views
//
//   - The promise begins when a reader with a lock has committed, because that shows that the state
//     in memory is the stored one.
//   - A restore can lose a revocation before its change is stored. Each change therefore names the
//     entity's revocations in Write.Revoked, unless it follows a committed change that has named
//     them. A plain write stores their markers again. A transaction is refused if one is missing,
//     until the entity's node has noticed the restore and revoked again.
//   - A reader is a guest of the entity, which runs its view between the calls of the lock's
//     holder. A result leaves only if a promise covers it. A guest asks for the lock when the
//     entity begins to wait for another entity, so it can be part of no cycle.
//   - If an entity ends without ruling out a late commit, its shard makes no new promises in that
//     epoch.
//   - A node remembers a revocation for at least a minute, which is longer than a reader and the
//     timeout of its commit together.
//
// # Loans and concurrent calls
//
//   - An entity that must be loaded, or that has connections or OnActivate, is woken with a
//     message.
//   - After an execution has been repeated with one call at a time, the method's next eight
//     transactions on that node take turns from the start.
//   - Concurrent calls are mostly out of the order of locks, so one locked entity repeats the
//     execution, which then takes its locks one by one.
package txn
