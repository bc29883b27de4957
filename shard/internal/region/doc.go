// Package region decides one node's part in an entity type: where its messages
// go, which shards it hosts, and how it takes part in moving them.
//
// A [Core] is a pure machine: the shell steps it with what happened and does,
// in order, what comes back. It reads no clock, keeps no message and starts
// nothing, so that a whole cluster of them runs in one loop. It promises that a
// shard is hosted here only between a Host action and the Drained input that
// answers a Drain or Kill, that it obeys only the coordinator of the highest
// term, and that nothing waits without a time at which it is tried again.
package region
