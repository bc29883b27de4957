// Package steps implements package sqlstep for any type of transaction. The section "The
// application's SQL" in docs/design/transactions.md explains the protocol.
//
// # Design decisions
//
//   - Later attempts may replace the row of a final failure, because a retried compensation keeps
//     its key.
//   - After a cancellation, an interruptible step gets one more attempt, at once and without a
//     permit, which only writes that row or finds a commit.
//   - A run whose step repeats its transaction after conflicts keeps its slot and its permit, and
//     is not listed as failing.
//   - The lock timeout shrinks while others wait for a connection, so a burst is soon tried. A
//     timeout that is always short would roll back steps under ordinary contention.
//   - The transaction that confirms a commit checks its rows again, because it may run on another
//     server, and then waits for the standby. The pruner needs no confirmation: a lost erasure is
//     repeated, and the statement that deletes keys checks the horizon.
//   - The application's transaction does not write to the inbox, where it would delay other
//     senders.
package steps
