// Package outbound is the sending half of delivery. It has the route of each shard, buffers messages
// while they cannot be sent, and keeps a copy of each sent message until its owner has settled it.
//
// # Terms
//
// A [Destination] is a shard's owner at one epoch. A [Route] has one shard's destination and queues.
// A window has the messages that a route has sent to one destination and that are not settled. A
// peer is a node to which this one sends, with all its unsettled messages by token.
//
// # The states of a sent message
//
//	open -> gone       the owner has answered it, or has handled a tell
//	open -> handled    the handler of an ask has returned, and the reply may still come
//	open -> returned   the owner has not handled it, and never will
//
// # Moves and failures
//
// A shard's messages are open at one destination at most. Before a route sends to another, it takes
// its messages back from the window, and sends them first. This table says when:
//
//	The owner                        The route
//	is cut off                       waits; the channel resends, and the owner may have handled them
//	has handed the shard off         waits until none is open, and takes the returned ones
//	has no room                      takes the returned ones, and tries again after a pause
//	has lost the shard               waits briefly for its last records, and goes on as after a crash
//	has crashed                      takes all, and marks those that were not returned as repeats
//
// A message that is delivered at most once is dropped instead of being repeated.
//
// # Locks
//
// The lock of a shard guards its Route, and the caller holds it for each method that does not say
// otherwise. Each peer has a mutex for its messages and windows, which is taken under that lock. An
// open route to another node is used with only the peer's mutex. The [Sender] has a mutex for its
// table of peers. Asks are resolved, and messages dropped, outside the last two.
package outbound
