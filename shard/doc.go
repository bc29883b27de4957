// Package shard (low-level) distributes entities over a cluster. An entity is an actor that is
// addressed by type and ID and runs on one node at a time. IDs are divided into [Type.Shards] shards,
// which a coordinator or a hash ring ([Type.Ring]) assigns to nodes.
//
// Applications need [Type], [Join] and [Entities.Ref], and often [StateOf] and [InHand]. [Region],
// [Regions], [Drain] and their result types are for monitoring and operations tools.
//
// # Delivery and order
//
// An error from Tell means that the message was not accepted. An accepted message is delivered at
// least once by default (see [Delivery]) or counted as a dead letter. A graceful move loses and
// repeats nothing. A failed ask reports whether it is safe to retry.
//
// Messages from one goroutine to one entity arrive in order, also across passivation and moves.
// [Type.Order] orders the messages of several senders. A handoff waits 5 s for each node to stop
// sending, 5 s for its last message and 10 s for the previous host's backlog, or
// [Type.HandOffTimeout] if that is shorter. Later messages are still delivered, and the slow node is
// logged. A sender that cannot reach the old owner waits until it can, or that node is removed.
//
// # Lifecycle
//
// An entity starts with its first message. It stops when it stops itself, is idle, or its shard
// moves, and its in-memory state ends with it. A failed entity restarts after a [Backoff]. With
// [Type.Remember] or [Type.Always], entities start without a message.
//
// # Backpressure
//
// Tell never blocks: it fails when a mailbox, a link or the buffer ([Type.Buffer],
// [Type.BufferBytes]) is full. TellWait waits for capacity until its context ends.
//
// Codecs, [Type.Order], the node's log handler and the Value method of a sender's context may be
// called under a shard's lock. They must not block or send to an entity.
package shard
