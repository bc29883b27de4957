// Package jobs runs a node's background queries, so that their cost does not grow with the database.
//
// A [Job] limits its share of the database's time, and is counted in the metrics. To avoid reading
// the same rows again, it keeps its place in a [Checkpoint], shares a [Count] with the other nodes,
// or lists messages through a [Scan].
//
// # Scans of stored work
//
// Rows do not name their shard, so the database cannot select a node's own. Nodes avoid repeated
// reads instead, which works with every store.
//
//   - A node that has scanned the timed messages sends each younger member the recipients that it
//     owns, and a summary of the backlog. For two seconds, that member reads only the timed
//     messages that precede the summary's first. The scan looks three seconds ahead, so a member
//     that hears nothing resumes its own scans in time.
//   - Each node also scans for itself if the shared scan takes over half a second or has over 16
//     MiB to send, and every ten seconds while a timed message has been overdue for that long.
//   - A node reads all markers of a type when it starts, when it gains shards, when a member
//     crashes, and when a member exits that was running its work. The rows read for each run in a
//     deployment therefore grow with the number of nodes, but not with its square.
//   - A job skips the recent dead letters that it has passed. If their IDs have gaps, it reads them
//     again after 30 s, to find late commits.
//
// There are other designs. Counters and queues that triggers maintain would be exact. But they add
// work and a contended row to commits, need a backfill, and do not exist on Cassandra. An exact
// index of deleted entities would end PostgreSQL's heap-only updates for every state, so a purge
// marks the live entities that it has read. A singleton for all jobs would lack the types that only
// other nodes declare. A node that joined a removed workflow to expire its runs would keep shards
// from hosts that return.
package jobs
