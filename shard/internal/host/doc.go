// Package host runs the entities of the shards that live on this node. It starts them, holds their
// messages while they cannot take any, restarts and passivates them, and stops them when a shard moves.
//
// # Terms
//
// A [Host] has the entities of one shard at one epoch. The [Registry] has what the hosts of one type
// share. An [Entity] is one ID over its incarnations, and each incarnation is an actor, called its
// cell. The backlog is the messages that a host's entities have left unhandled when it stops.
//
// A host knows nothing of other nodes. It returns its backlog, and its owner decides where that goes.
//
// # The states of a host
//
//	awaiting -> open       the previous host's backlog has arrived, or will not come
//	open -> draining       the shard is handed off; the entities finish their work and stop
//	any -> lost            the shard belongs to another node, or the drain has taken too long;
//	                       the entities stop after their current message
//	draining, lost -> ended   the last entity has stopped
//
// An awaiting host delivers the previous host's messages, and holds all others, so that they do not
// overtake the state that an entity has sent to itself. A draining host holds new messages too, and
// serves only those for which one of its entities may be waiting; see [Drain].
//
// # Order
//
// An entity gets its messages in the order in which the host has taken them. While one waits for the
// entity, later ones wait behind it, and the paths that take no lock are closed for that entity.
//
// # Locks
//
// The lock of the shard guards a host and its entities. The caller holds it for each method of Host
// that does not say otherwise, and the host takes it through its [Owner] when an entity ends or the
// store answers. It is never held while an entity runs. The registry's parts have mutexes of their
// own, which are leaves. A message for an active entity needs none of these locks.
package host
