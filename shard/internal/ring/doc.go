// Package ring decides where the shards of one entity type live when nobody is
// in charge: every node computes the same assignment from a table of seats and
// locks in the store, and whoever holds a shard's lock owns it.
//
// A [Core] is a pure machine on every node. It is the only authority that its own
// node's region obeys; it asks the store for locks, and agrees with the cores of
// other nodes on how a shard that is given away gets to its next owner. It promises
//
//   - that its region hosts a shard only under a lock of the seat that it has, and
//     is told to end all it hosts when that seat is lost or can no longer be
//     trusted, which is before anybody else can have a lock of it;
//   - that a lock is given back only when the region has confirmed the end of the
//     shard, and at once then;
//   - that a shard given away loses, repeats and reorders nothing on the way, as
//     under the coordinator;
//   - that nothing waits without a time at which it is tried again.
//
// The assignment is advice, for two nodes may have looked at different moments:
// the lock decides.
//
// It reads no clock and starts nothing; no answer depends on the order of a map.
package ring
