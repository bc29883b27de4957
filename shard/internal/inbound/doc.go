// Package inbound is the receiving half of delivery. It has the requests that senders have made to
// this node's shards of one type, and tells each sender what has become of them.
//
// A request is a message of which its sender keeps a copy. It is settled once, in one of these ways:
//
//	open -> answered   an ask has got its reply, or has been given up with an error
//	open -> handled    the handler has returned; an ask can still be answered later
//	open -> returned   this node will not handle it, and the sender must send it again
//
// After a request has been returned, the sender's later ones for that shard are refused too, until
// one of them resumes. They would otherwise overtake the returned one.
//
// # Senders that are gone
//
// A node that has left cannot take its requests back. If it has given its copies to a custodian,
// that node claims them, and learns their outcomes from an [envelope.Report]. Otherwise this node
// adopts the requests that it does not handle, and sends them on as its own messages.
//
// # Locks
//
// The [Receiver] has one mutex for its table of senders, and each [Peer] has one for that sender's
// requests. Only the lock of a channel is taken under them, so every method may be called under
// a shard's lock or from an entity.
package inbound
