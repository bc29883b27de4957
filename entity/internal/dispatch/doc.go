// Package dispatch runs the entities of one type on one node. It is the behavior of their actors:
// it starts an entity, decides what each message is, and calls the method.
//
// # Terms
//
//   - A host has what all entities of a type share on a node. A [MemoryHost] keeps their states
//     only in memory, and a [DurableHost] commits each change through the engine.
//   - An incarnation is a durable entity from its start until its actor stops or fails.
//   - A command is one message to an incarnation, on its way through the engine. The engine may
//     undo and repeat it, so it has one or more attempts.
//   - A feature adds to every command through the hooks in command.go. Indexes and expiry are
//     features.
//   - A participant is an incarnation while it runs calls for the transaction of another entity,
//     which is the initiator.
//   - A live entity also has connections, an activation function, or a state that follows a move.
//   - An entity is missing if it was never changed or is deleted. It is absent if it is missing,
//     and its type lets only some methods create it.
//
// # The behaviors of an entity
//
// Most entities need none of the live features, so each begins with the smallest behavior that will
// do, and becomes another when a message needs it. No transition leads back.
//
//	In memory
//	  plain               ->  live, at its first connection, move or watch
//	  live                    from the start, if the type is live or remembered, or the entity has connections
//
//	Durable
//	  handleFirst         ->  handle, with the first message, which may create it without a load
//	  wokenByBuild        ->  handle or live, at any message that is not from the build of an index
//	  forgetUnlessUsed    ->  handle or live, at any message; without one it stops
//	  standIn             ->  handle or live, once a repair has committed
//	  handle              ->  live, at its first connection or move
//	  live                    from the start, if the type is live or the entity has connections
//
// start.go chooses among the durable ones. Only handle can lend its entity to a transaction.
//
// # Locking
//
// The package has no mutex. An entity's actor handles one message at a time, and owns the
// incarnation, its command and its live entity. Other goroutines reach the incarnation only while
// that actor is idle and held: in a loan, and in the condition of a passivation.
//
// But the actor does not wait for a commit. So the engine may run command.Reply, the methods of
// measuredMessage and the effects of a call on another goroutine, while the actor handles later
// messages. These may use their own command, its ended call and the host, but never the state or
// the incarnation's fields.
//
// A host does not change once Env.Joined is closed, and no entity starts before that.
package dispatch
