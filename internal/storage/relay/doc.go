// Package relay carries byte streams between nodes through their database. A table decides what is
// sent and received, and a [Network] exchanges that with the store. See "Links through the
// database" in docs/design/links.md.
//
// # Design decisions
//
//   - A batch is repeated until it is known to be stored, and recipients drop a batch number that
//     they have seen. A stream's segments are numbered too, and a gap breaks the stream. An idle
//     stream sends an empty segment every two seconds, which reveals a loss at its end.
//   - A node that cannot exchange counts as suspended. Its membership keeps running, so that a
//     leave keeps its deadline, but it gives no verdict on other members.
//   - The table of chunks is unlogged, and exchanges commit asynchronously, because their traffic
//     need not survive a crash. They still use transaction IDs and write commit records, even in an
//     idle cluster.
package relay
