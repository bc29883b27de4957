// Package cql sends the Cassandra store's requests. It knows partitions and rows, but not what they mean.
//
// A transaction is a lightweight transaction of Cassandra: a conditional batch on one partition. A serial
// read first completes any transaction whose outcome is open. A plain write has no condition, and may be
// repeated. A [Partition] of the table troupe_records has a header, which is one JSON value, a version, and
// rows, each of which belongs to a named part. [Update] is the loop of reading a header, changing it and
// writing it back on the condition of its version.
//
// Invariants:
//   - A request that may have taken effect fails with store.ErrUnknown; see [Unknown].
//   - The version of a partition rises with each write. It is 0 if the partition has no header, also
//     after that has expired.
//   - No transaction is sent, and no header is read, once the [DB] has a refusal, which is a reason for
//     which this store may no longer decide anything.
//
// A [Watchdog] and [Routing] keep requests away from servers that hang or are cut off. [Turns], [Cache] and
// the watchdog each have one mutex for their own map, and do not wait while they hold it.
package cql
